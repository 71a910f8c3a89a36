# celery_jobs.py work | add QUEUE KIND DELAY_SECONDS PRIORITY. See ../../job-libraries.real.test.ts.
import os, sys, time
import celery, celery.signals, kombu, redis

app = celery.Celery('jobs', broker=os.environ['REDIS_URL'])
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = 1
route = {}
if kind := os.environ.get('SETUP'):
    pattern = 'video.#' if kind == 'topic' else 'video.encode'
    app.conf.task_queues = [kombu.Queue('main', kombu.Exchange('work', type=kind), routing_key=pattern)]
    route = {'exchange': 'work', 'routing_key': 'video.encode'}

@celery.signals.worker_ready.connect
def ready(**_):
    redis.from_url(os.environ['REDIS_URL']).set('ready', 1)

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
    job.apply_async([kind], queue=queue, countdown=int(delay), priority=int(priority), **route)
