# Jobs for sidekiq_worker.rb. They count their runs on the server at REDIS_URL.
require "sidekiq"

Redis.silence_deprecations = true # Sidekiq itself uses deprecated calls

Sidekiq.options[:poll_interval_average] = 0.5 # seconds between polls for scheduled jobs

class Job
  include Sidekiq::Worker

  def perform(name)
    Sidekiq.redis { |redis| redis.incr("done:#{name}") }
  end
end

class SecondTimeLucky
  include Sidekiq::Worker
  sidekiq_retry_in { 1000 } # seconds; the test reschedules the retry

  def perform(name)
    tries = Sidekiq.redis { |redis| redis.incr("tries:#{name}") }
    raise "no luck" if tries < 2

    Job.new.perform(name)
  end
end

class NeverLucky
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "no luck"
  end
end

class SlowAtFirst
  include Sidekiq::Worker

  def perform(name)
    sleep if Sidekiq.redis { |redis| redis.incr("tries:#{name}") } == 1
    Job.new.perform(name)
  end
end
