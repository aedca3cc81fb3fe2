# frozen_string_literal: true

# Enqueues and runs jobs with the recipe for Sidekiq. The `sidekiq` program loads this file too.
# ../README.md describes the protocol.

require 'io/wait'
require_relative 'sidekiq_queue'

PAUSE_S = 0.25
# A step fails if its job does not complete within this time.
DELIVERY_TIMEOUT_S = 3

load(ENV['RECIPE_FILE'] ||= ARGV.fetch(0))

# Reports that it has run.
class StepJob
  include Sidekiq::Worker

  # @param number [Integer]
  # @return [void]
  def perform(number)
    Sidekiq.redis { |redis| redis.rpush("done:#{number}", number) }
  end
end

# @param number [Integer]
# @param acknowledged [Array<Integer>] gets the number when the write is acknowledged
# @return [Boolean] whether the step is complete
def run_step(number, acknowledged)
  StepJob.set(queue: 'unserved').perform_async(number)
  acknowledged << number
  StepJob.perform_async(number)
  !Sidekiq.redis { |redis| redis.blpop("done:#{number}", timeout: DELIVERY_TIMEOUT_S) }.nil?
rescue StandardError => e
  warn e.inspect
  false
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  acknowledged = []
  completed = 0
  with_worker do
    (0..).each do |number|
      break if $stdin.wait_readable(PAUSE_S)

      puts "progress #{completed += 1}" if run_step(number, acknowledged)
    end
    expect(acknowledged - Sidekiq::Queue.new('unserved').map { |job| job.args.first }, [], 'missing writes')
    puts "verified #{acknowledged.size} writes"
    # This kills the worker. An orderly shutdown could wait for idle connections to a silent node.
    exit
  end
end
