import os, sys, time, types

WAIT_S, CPU_S = (float(os.environ[name]) / 1000 for name in ('WAIT_MS', 'CPU_MS'))


def page(query):
    time.sleep(int(query) / 1000 if query else WAIT_S)
    end = time.thread_time() + CPU_S
    while time.thread_time() < end:
        sum(range(1000))
    return b'page\n'


def static_file():
    with open('/app/site.css', 'rb') as file:
        return file.read()


def app(request, respond):
    kind, body = ('text/html', page(request['QUERY_STRING'])) if request['PATH_INFO'] == '/page' else ('text/css', static_file())
    respond('200 OK', [('Content-Type', kind), ('Content-Length', str(len(body)))])
    return [body]


# Gunicorn 20 needs this slow import only for plugins. Later versions do not have it.
sys.modules['pkg_resources'] = types.ModuleType('pkg_resources')
sys.path.append('/usr/lib/python3/dist-packages')
sys.argv += ['--bind', '0.0.0.0:8080', '__main__:app']
from gunicorn.app.wsgiapp import run

run()
