# frozen_string_literal: true

# Enqueues and runs jobs while nodes are restarted or replaced. The `sidekiq` program loads this file
# too. ../README.md describes the protocol.

require 'io/wait'
require_relative 'sidekiq_queue'

PAUSE_S = 0.02
# The first jobs open the connections, so their times do not count.
WARM_UP_JOBS = 20

load(ENV['RECIPE_FILE'] ||= ARGV.fetch(0))
RUNS_FILE = "#{ENV.fetch('RECIPE_FILE')}.runs".freeze

# Records each of its runs outside the cluster.
class RecordedJob
  include Sidekiq::Worker

  # @param number [Integer]
  # @return [void]
  def perform(number)
    File.write(RUNS_FILE, "#{number} #{Time.now.to_f}\n", mode: 'a')
  end
end

# @param times [Array<Float>] in seconds
# @return [Integer] in milliseconds
def longest_gap(times)
  (times.sort.drop(WARM_UP_JOBS).each_cons(2).map { |before, after| after - before }.max * 1000).round
end

if $PROGRAM_NAME == __FILE__
  $stdout.sync = true
  added = []
  with_worker do
    until $stdin.wait_readable(PAUSE_S)
      RecordedJob.perform_async(added.size)
      puts "progress #{added.push(Time.now.to_f).size}"
    end
    wait_for('all jobs') { Sidekiq::Stats.new.enqueued.zero? && File.readlines(RUNS_FILE).size >= added.size }
  end
  numbers, times = File.readlines(RUNS_FILE).map(&:split).transpose
  expect(numbers.map(&:to_i).sort, added.each_index.to_a, 'the jobs that have run')
  puts "pauses #{longest_gap(added)} #{longest_gap(times.map(&:to_f))}"
end
