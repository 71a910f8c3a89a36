# celery_jobs.py work | add QUEUE KIND DELAY_SECONDS PRIORITY. See ../../job-libraries.real.test.ts.
import os, sys, time
import celery, redis

app = celery.Celery('jobs', broker=os.environ['REDIS_URL'])
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = 1

@app.task(name='job', bind=True)
def job(self, kind):
    client = redis.from_url(os.environ['REDIS_URL'])
    client.incr('started')
    if kind == 'fail':
        raise self.retry(countdown=3600)
    while not client.exists('released'):
        time.sleep(0.1)
    client.incr('finished')

if sys.argv[1] == 'work':
    app.worker_main(['worker', '--concurrency=1', '--queues=main', '--without-mingle'])
else:
    queue, kind, delay, priority = sys.argv[2:]
    job.apply_async([kind], queue=queue, countdown=int(delay), priority=int(priority))
