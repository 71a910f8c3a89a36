# sidekiq_jobs.rb work | add QUEUE KIND DELAY_SECONDS. See ../../job-libraries.real.test.ts.
require 'sidekiq'
require 'sidekiq/cli' if ARGV[0] == 'work'

class Job
  include Sidekiq::Worker
  sidekiq_retry_in { 3600 }

  def perform(kind)
    Sidekiq.redis { |redis| redis.incr('started') }
    raise 'the job fails' if kind == 'fail'
    sleep 0.1 until Sidekiq.redis { |redis| redis.get('released') }
    Sidekiq.redis { |redis| redis.incr('finished') }
  end
end

if ARGV[0] == 'work'
  Sidekiq::CLI.instance.parse(%w[-c 1 -q main -t 60 -r] + [File.expand_path(__FILE__)])
  $LOADED_FEATURES << File.expand_path(__FILE__)
  Sidekiq::CLI.instance.run
else
  Job.set(queue: ARGV[1]).perform_in(ARGV[3].to_i, ARGV[2])
end
