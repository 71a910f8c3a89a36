# Starts SERVER on port 8080 after DELAY_S. It has WORKERS workers. /page waits for WAIT_MS and computes for CPU_MS of
# CPU time, and every other path is a static file.
set -eu
sleep "$DELAY_S"
case $SERVER in
gunicorn) exec python3 -S /app/wsgi.py --workers "$WORKERS" ;;
gthread) exec python3 -S /app/wsgi.py --threads "$WORKERS" ;;
php) php-fpm8.2 -n -R -y /app/php-fpm.conf && exec nginx -e stderr -c /app/nginx.conf ;;
node) exec node /app/server.cjs ;;
puma) exec ruby /usr/bin/puma --quiet --environment production --threads "$WORKERS:$WORKERS" --bind tcp://0.0.0.0:8080 /app/config.ru ;;
go) exec go-server ;;
esac
