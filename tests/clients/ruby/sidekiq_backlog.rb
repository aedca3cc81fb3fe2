# frozen_string_literal: true

# Sidekiq with large backlogs; ../README.md describes the scenarios, the arguments and the output.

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

# Does nothing.
class IdleJob
  include Sidekiq::Worker

  # @return [void]
  def perform; end
end

# @param jobs [Integer]
# @return [Float] the seconds that a job takes to die
def die_among(jobs)
  fill_dead_set(jobs)
  jid = seconds = nil
  with_worker do
    began = Time.now
    jid = DyingJob.perform_async(0)
    wait_for('the job to be the only dead one') { Sidekiq::DeadSet.new.size == 1 }
    seconds = Time.now - began
  end
  expect([Sidekiq::DeadSet.new.map(&:jid), Sidekiq::Queue.new.size, Sidekiq::RetrySet.new.size], [[jid], 0, 0], 'jobs')
  seconds
end

# A worker starts while the disk is full. Its heartbeat and its statistics are stored.
# @param jobs [Integer]
# @return [void]
def work_off(jobs)
  with_worker { wait_for('the statistics of all jobs') { Sidekiq::Stats.new.processed == jobs } }
  expect([Sidekiq::Queue.new.size, Sidekiq::Stats.new.failed], [0, 0], 'waiting and failed jobs')
end

if $PROGRAM_NAME == __FILE__
  abort 'usage: sidekiq_backlog.rb PORT DATABASE SIZE dead-set|enqueue|work-off' unless ARGV.size == 4
  choose_server
  jobs = Integer(ARGV[2])
  began = Time.now
  case ARGV[3]
  when 'dead-set' then seconds = die_among(jobs)
  when 'enqueue' then jobs.times { IdleJob.perform_async }
  when 'work-off' then work_off(jobs)
  else abort "unknown scenario #{ARGV[3]}"
  end
  puts format('verified in %.3f s', seconds || (Time.now - began))
end
