# Sidekiq with its defaults: this adds jobs; the worker is `sidekiq -r ./sidekiq_jobs.rb`.
require 'sidekiq'

class Double
  include Sidekiq::Worker

  def perform(number)
    File.write(ENV['DONE'], "#{number}\n", mode: 'a')
  end
end

if $PROGRAM_NAME == __FILE__
  (ENV['FIRST'].to_i...ENV['JOBS'].to_i).each { |number| Double.perform_async(number) }
end
