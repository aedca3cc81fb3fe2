# frozen_string_literal: true

# Runs jobs through the `sidekiq` program, which loads this file too. ../README.md describes the
# arguments and the output.

require 'sidekiq'
require 'sidekiq/api'

# The program gives up if what it waits for does not happen within this time.
TIMEOUT_S = 100
# Runs a command, and kills its process group when stdin ends. So no worker outlives the program,
# even if the program is killed.
GUARD = 'exec 3<&0; (read _ <&3; kill -KILL 0) & exec "$@" </dev/null'

# Sidekiq 6 uses calls that its Redis library has deprecated. Sidekiq 7 has another library.
Redis.silence_deprecations = true if defined?(Redis)

Sidekiq.configure_server do |config|
  config.logger.level = Logger::ERROR
  # Look for scheduled jobs more often than every five seconds.
  (config.respond_to?(:options) ? config.options : config)[:poll_interval_average] = 0.5
end

# Counts its attempts and completions. Some jobs fail once.
class CountingJob
  include Sidekiq::Worker
  sidekiq_options retry: 1
  sidekiq_retry_in { 1 }

  def self.attempts_needed(number)
    number % 20 == 7 ? 2 : 1
  end

  def perform(number)
    Sidekiq.redis do |redis|
      raise 'planned failure' if redis.hincrby('attempts', number, 1) < CountingJob.attempts_needed(number)

      redis.hincrby('completed', number, 1)
    end
  end
end

def expect(found, expected, label)
  raise "#{label}: expected #{expected.inspect}, got #{found.inspect}" unless found == expected
end

def wait_for(what)
  deadline = Time.now + TIMEOUT_S
  until yield
    raise "timed out waiting for #{what}" if Time.now > deadline

    sleep 0.05
  end
end

# Makes this process and its worker use the port and the database of the command line.
def choose_server
  ENV['REDIS_URL'] = "redis://127.0.0.1:#{Integer(ARGV[0])}/#{Integer(ARGV.fetch(1, 0))}"
  ENV.delete('REDIS_PROVIDER')
end

# Runs `sidekiq` with the jobs of this program. At the end it gets SIGTERM, and must exit with code 0.
def with_worker
  IO.pipe do |input, _kept_open|
    command = ['sidekiq', '--require', File.expand_path($PROGRAM_NAME), '--concurrency', '5']
    pid = spawn('sh', '-c', GUARD, 'sh', *command, in: input, out: :err, pgroup: true)
    wait_for('the heartbeat of the worker') { Sidekiq::ProcessSet.new.count == 1 }
    yield
    Process.kill('TERM', pid)
    expect(Process.wait2(pid).last.exitstatus, 0, "the worker's exit code")
  end
end

# Prints and returns the number of completed jobs.
def progress
  completed = Sidekiq.redis { |redis| redis.hlen('completed') }
  puts "progress #{completed}" unless completed == @printed
  @printed = completed
end

def complete(count)
  while (completed = progress) < count
    wait_for("more than #{completed} completed jobs") { progress > completed }
  end
end

def enqueue(jobs, held)
  jobs.times do |number|
    if number == held
      complete(jobs / 4)
      $stdin.gets
    end
    number % 10 == 3 ? CountingJob.perform_in(1, number) : CountingJob.perform_async(number)
    progress if (number % 25).zero?
  end
end

def verify_jobs(jobs)
  attempts, completions = Sidekiq.redis { |redis| [redis.hgetall('attempts'), redis.hgetall('completed')] }
  jobs.times do |number|
    expect(completions[number.to_s].to_i, 1, "completions of job #{number}")
    expect(attempts[number.to_s].to_i, CountingJob.attempts_needed(number), "attempts of job #{number}")
  end
end

# Checks the figures of Sidekiq's dashboard, which a worker updates with each heartbeat. It must still run:
# a heartbeat during its exit can lose counts, or register the worker again.
def verify_statistics(jobs)
  failures = jobs.times.sum { |number| CountingJob.attempts_needed(number) - 1 }
  expected = { processed: jobs + failures, failed: failures, enqueued: 0, scheduled_size: 0, retry_size: 0,
               dead_size: 0, processes_size: 1 }
  wait_for('the statistics of all jobs') { Sidekiq::Stats.new.processed >= expected[:processed] }
  statistics = Sidekiq::Stats.new
  expected.each { |name, count| expect(statistics.public_send(name), count, name) }
end

if $PROGRAM_NAME == __FILE__
  abort 'usage: sidekiq_queue.rb PORT [DATABASE [JOBS [hold]]]' if ARGV.empty?
  $stdout.sync = true
  choose_server
  jobs = Integer(ARGV.fetch(2, 1000))
  with_worker do
    enqueue(jobs, ARGV[3] == 'hold' ? jobs - (jobs / 4) : nil)
    complete(jobs)
    verify_statistics(jobs)
  end
  verify_jobs(jobs)
  puts "verified #{jobs} jobs"
end
