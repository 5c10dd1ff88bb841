#!/usr/bin/ruby
# Runs Sidekiq: immediate, scheduled and retried jobs, and the handover of a job when its worker shuts down.
#
# usage: sidekiq_worker.rb HOST PORT
ENV["REDIS_URL"] = "redis://#{ARGV[0]}:#{ARGV[1]}/3"
require_relative "sidekiq_jobs"
require "sidekiq/api"
require "tempfile"

def wait_for(what, seconds = 60)
  ends = Process.clock_gettime(Process::CLOCK_MONOTONIC) + seconds
  until yield
    raise "#{what}: not within #{seconds} s" if Process.clock_gettime(Process::CLOCK_MONOTONIC) > ends

    sleep 0.02
  end
end

def done(name)
  Sidekiq.redis { |redis| redis.get("done:#{name}").to_i }
end

# Runs a worker process during the block. A job that is unfinished one second after SIGTERM is requeued.
def worker(threads)
  log = Tempfile.new("sidekiq")
  pid = spawn("/usr/bin/sidekiq", "-r", File.join(__dir__, "sidekiq_jobs.rb"), "-c", threads.to_s, "-t", "1", %i[out err] => log.path)
  yield
  Process.kill("TERM", pid)
  Process.wait(pid)
  raise "the worker ends with #{$?}" unless $?.success?

  pid = nil
ensure
  if pid
    Process.kill("KILL", pid)
    Process.wait(pid)
    puts "--- sidekiq", File.read(log.path).lines.last(40)
  end
end

def now_and_later
  later = Time.now + 2
  20.times { Job.perform_at(later, "later") }
  Job.perform_bulk([["now"]] * 500)
  wait_for("all jobs are done") { done("now") == 500 }
  raise "a job has come too early" if done("later") != 0 && Time.now < later

  wait_for("the scheduled jobs are done") { done("later") == 20 }
  raise "a job has come too early" if Time.now < later
  raise "jobs are left" unless Sidekiq::ScheduledSet.new.size.zero? && Sidekiq::Queue.new.size.zero?

  puts "jobs run now and later"
end

def again
  failed = Sidekiq::RetrySet.new
  10.times { |i| SecondTimeLucky.perform_async("lucky #{i}") }
  NeverLucky.perform_async
  wait_for("all have failed") { failed.size == 10 }
  failed.each { |job| job.reschedule(Time.now) }
  10.times { |i| wait_for("a second try") { done("lucky #{i}") == 1 } }
  wait_for("a job is given up") { Sidekiq::DeadSet.new.size == 1 }
  raise "jobs are left" unless failed.size.zero?

  puts "jobs that fail are tried again"
end

def figures
  stats = Sidekiq::Stats.new
  [stats.processed, stats.failed]
end

# One thread only: an idle thread could fetch the requeued job again while the process shuts down.
def handed_over
  worker(1) do
    SlowAtFirst.perform_async("slow")
    wait_for("the job begins") { Sidekiq.redis { |redis| redis.get("tries:slow") } }
  end
  worker(1) { wait_for("the next worker does it") { done("slow") == 1 } }
  puts "a worker that ends leaves its job to the next one"
end

Sidekiq.redis(&:flushdb)
worker(5) do
  now_and_later
  again
  wait_for("the worker's periodic statistics") { figures == [500 + 20 + 2 * 10 + 1, 10 + 1] }
end
handed_over
