# frozen_string_literal: true

# Keeps a ledger of Sidekiq's jobs. The `sidekiq` program loads this file too. ../README.md describes
# the protocol.

require_relative 'sidekiq_queue'

PAUSE_S = 0.25
# The time after which a delayed or a failed job is due. Sidekiq adds up to 10 s to that of a failed job.
DELAY_S = 1
# A child takes this long, so that children come faster than they go.
CHILD_S = 0.5

load(ENV['RECIPE_FILE'] ||= ARGV.fetch(0))
FILE_STEM = ENV.fetch('RECIPE_FILE').delete_suffix('.rb').freeze

# @param event [String]
# @param number [Integer]
# @return [void]
def record(event, number)
  File.write("#{FILE_STEM}.ledger", "#{event} #{number}\n", mode: 'a')
end

# A job that the ledger does not count.
class ChildJob
  include Sidekiq::Worker

  # @return [void]
  def perform
    sleep CHILD_S
  end
end

# Records its completion. Some jobs fail at their first attempt.
class LedgerJob
  include Sidekiq::Worker
  sidekiq_options retry: 1
  sidekiq_retry_in { DELAY_S }

  # @param number [Integer]
  # @return [void]
  def perform(number)
    failure = "#{FILE_STEM}.failed-#{number}"
    is_parent = File.exist?("#{FILE_STEM}.parents")
    if (is_parent || CountingJob.attempts_needed(number) > 1) && !File.exist?(failure)
      File.write(failure, '')
      spawn_children(number) if is_parent
      raise 'planned failure'
    end

    record('completed', number)
  end

  # Adds children until that fails.
  # @param number [Integer]
  # @return [void]
  def spawn_children(number)
    record('held', number)
    loop { ChildJob.perform_async }
  rescue Redis::CommandError
    record('failed', number)
  end
end

# Records a job that the scheduler has popped, and then drops because the push to its queue fails.
module ObservedPush
  def push(job)
    super
  rescue StandardError
    record('dropped', job['args'].first) unless job['class'] == ChildJob
    raise
  end
end

Sidekiq.configure_server do |config|
  Sidekiq::Client.prepend(ObservedPush)
  # Sidekiq drops a failed job if the write to the retry set fails.
  config.error_handlers << lambda do |_error, details|
    record('dropped', details[:job]['args'].first) if details[:context] == 'Internal exception!'
  end
end

# Adds one job. Each attempt has a new number, because a failed attempt may have taken effect.
# @param numbers [Enumerator<Integer>]
# @return [void]
def add(numbers)
  number = numbers.next
  number % 10 == 3 ? LedgerJob.perform_in(DELAY_S, number) : LedgerJob.perform_async(number)
  record('added', number)
rescue Redis::BaseError => e
  warn e.inspect
  sleep PAUSE_S
  retry
end

# Runs `sidekiq` again whenever it exits.
# @param input [IO] a pipe, whose end kills the worker
# @return [void]
def start_supervised_worker(input)
  command = ['sidekiq', '--require', File.expand_path(__FILE__), '--concurrency', '10']
  spawn('sh', '-c', GUARD, 'sh', 'sh', '-c', 'while :; do "$@"; done', 'sh', *command,
        in: input, out: :err, pgroup: true)
end

if $PROGRAM_NAME == __FILE__
  numbers = (0..).each
  IO.pipe do |input, _kept_open|
    $stdin.each_line do |line|
      case line.split
      in ['add', count] then Integer(count).times { add(numbers) }
      in ['parents'] then File.write("#{FILE_STEM}.parents", '')
      in ['work'] then start_supervised_worker(input)
      end
    end

    sets = [Sidekiq::Queue, Sidekiq::ScheduledSet, Sidekiq::RetrySet, Sidekiq::DeadSet]
    sets.each { |set| set.new.each { |job| record('stored', job.args.first) if job.klass == 'LedgerJob' } }
  end
end
