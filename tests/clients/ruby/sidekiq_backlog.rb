# frozen_string_literal: true

# A job dies while Sidekiq's dead set is full of expired jobs, which the same transaction removes.
# ../README.md describes the arguments and the output.

require_relative 'sidekiq_queue'

# Sidekiq keeps dead jobs for half a year.
YEAR_S = 365 * 24 * 3600

# Dies at its first attempt.
class DyingJob
  include Sidekiq::Worker
  sidekiq_options retry: 0

  # @param number [Integer]
  # @return [void]
  def perform(number)
    raise "planned failure of job #{number}"
  end
end

# @param number [Integer]
# @param time [Float] when the job has died, in seconds since 1970
# @return [Array(Float, String)] its score and member in the dead set
def dead_job(number, time)
  job = { retry: 0, queue: 'default', class: 'DyingJob', args: [number], jid: SecureRandom.hex(12), created_at: time,
          enqueued_at: time, error_message: "planned failure of job #{number}", error_class: 'RuntimeError',
          failed_at: time, retry_count: 0 }
  [time, Sidekiq.dump_json(job)]
end

# @param jobs [Integer]
# @return [void]
def fill_dead_set(jobs)
  long_ago = Time.now.to_f - YEAR_S
  (1..jobs).each_slice(1000) do |numbers|
    Sidekiq.redis { |redis| redis.zadd('dead', numbers.map { |number| dead_job(number, long_ago - number) }) }
  end
  expect(Sidekiq::DeadSet.new.size, jobs, 'old dead jobs')
end

if $PROGRAM_NAME == __FILE__
  abort 'usage: sidekiq_backlog.rb PORT DATABASE SIZE dead-set' unless ARGV[3] == 'dead-set'
  choose_server
  fill_dead_set(Integer(ARGV[2]))
  jid = seconds = nil
  with_worker do
    began = Time.now
    jid = DyingJob.perform_async(0)
    wait_for('the job to be the only dead one') { Sidekiq::DeadSet.new.size == 1 }
    seconds = Time.now - began
  end
  expect(Sidekiq::DeadSet.new.map(&:jid), [jid], 'dead jobs')
  expect([Sidekiq::Queue.new.size, Sidekiq::RetrySet.new.size], [0, 0], 'jobs that are left')
  puts format('verified in %.3f s', seconds)
end
