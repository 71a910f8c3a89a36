WAIT_S, CPU_S = ENV.values_at('WAIT_MS', 'CPU_MS').map { |ms| ms.to_f / 1000 }

def cpu_s = Process.clock_gettime(Process::CLOCK_THREAD_CPUTIME_ID)

run lambda { |request|
  next [200, { 'Content-Type' => 'text/css' }, [File.read('/app/site.css')]] if request['PATH_INFO'] != '/page'

  sleep WAIT_S
  finish = cpu_s + CPU_S
  1000.times { nil } while cpu_s < finish
  [200, { 'Content-Type' => 'text/html' }, ["page\n"]]
}
