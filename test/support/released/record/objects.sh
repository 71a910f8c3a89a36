# Functions that create every kind of object that a release supports. cluster.sh calls them.

utf16() { iconv -f utf-8 -t "utf-16$1"; }
service() { docker service create -qd --no-resolve-image --stop-grace-period 1s --name "$@"; }
has_task() { [[ $(docker service ps "$1" --format '{{.CurrentState}}') == *$2* ]]; }
has_update() { [[ $(docker service inspect "$1" -f '{{json .UpdateStatus}}') == *\"$2\"* ]]; }
is_stopping() { [ -n "$(docker service ps -q -f desired-state=shutdown "$1")" ]; }
reports() { [[ $("${@:2}") == *$1* ]]; }
on_h1=(--constraint node.hostname==h1)

# The schedule runs first, so that its backup is small. No secret here is UTF-8, and none has a byte order mark.
create_schedule() {
  local keys='[first]\naws_access_key_id = FIRST\naws_secret_access_key = one\n'
  # Later releases refuse a new schedule whose file has several profiles and no default.
  since 2ad154a9 || keys+='[second]\naws_access_key_id = SECOND\naws_secret_access_key = two\n'
  printf "$keys" | utf16 le | docker secret create s3-keys -
  printf 'contraseña única\r\n' | iconv -f utf-8 -t windows-1252 | docker secret create backup-key -
  shoal backup schedule '0 0 1 1 *' --to s3://backups/shoal --endpoint http://127.0.0.1:9000 \
    --credentials-secret s3-keys --passphrase-secret backup-key --keep 3
  shoal backup now
}

create_access() {
  echo 'a long password' | shoal user add ann --role operator --prefix shop_ --password-file -
  shoal user add ci --role viewer --label team=shop
  shoal token create deploy --user ann --prefix shop_ >"$kept/token"
  printf 'clé du crochet' | iconv -f utf-8 -t windows-1252 | docker secret create hook-key -
  echo '{"type": "webhook", "url": "http://127.0.0.1:9000/hook", "signature-secret": "hook-key", "events": ["alert"], "pending-seconds": 1}' |
    utf16 be | docker config create --label shoal.event-sink hook -
}

create_services() {
  printf 'opens sesame' | docker secret create key -
  printf '\xff\x00\xe9\x01' | docker secret create binary -
  printf 'level = 3' | docker config create settings -
  docker volume create --label app=notes notes
  docker network create -d overlay --attachable --label tier=back inner
  docker node update --label-add zone=a h1
  service web --replicas 2 --label shoal.drain-delay=1s -p 8090:80 --network inner -e MODE=live \
    --secret key --secret binary --config settings --limit-memory 64m "$image" sh -c 'echo started; exec serve'
  service everywhere --mode global "$image"
  service db "${on_h1[@]}" --mount type=volume,src=rows,dst=/data "$image" sh -c 'echo row >>/data/rows; exec serve'
  service scaled "${on_h1[@]}" --reserve-cpu 0.01 "$image"
  service crashes "${on_h1[@]}" --restart-condition none "$image" sh -c 'echo broken >&2; exit 3'
  service rejected "${on_h1[@]}" --restart-condition none --mount type=bind,src=/missing,dst=/data "$image"
  service removed "${on_h1[@]}" "$image" sh -c 'echo last words; exec serve'
  service pending --constraint node.labels.zone==none "$image"
  for each in paused reverted; do service "$each" "${on_h1[@]}" --restart-condition none "$image"; done
  for each in web everywhere db scaled removed paused reverted; do await has_task "$each" Running; done
  await has_task crashes Failed
  await has_task rejected Rejected
  docker service rm removed
  # No task runs, so the release never parses the expression or the route.
  since 2ad154a9 || service unchecked --replicas 0 --label shoal.http.host='not a host' --label shoal.http.port=none \
    --log-driver json-file --log-opt 'env-regex=^(?!SECRET)' "$image"
}

create_jobs() {
  service once --mode replicated-job "${on_h1[@]}" "$image" echo done
  service each --mode global-job "${on_h1[@]}" "$image" true
  service yearly --mode replicated-job --label cron.schedule=@yearly "$image" true
  await has_task once Complete
  await has_task each Complete
}

pause_update() {
  docker service update -qd --no-resolve-image --entrypoint false --update-monitor 30s paused
  await has_update paused paused
}

update_services() {
  docker service update -qd --no-resolve-image --entrypoint false --update-monitor 30s --update-failure-action rollback \
    --rollback-monitor 1s reverted
  docker service update -qd --no-resolve-image --env-add MODE=next --update-monitor 1s db
  shoal service autoscale scaled --min 2 --max 3 --cpu 70%
  await has_update reverted rollback_completed
  await has_update db completed
  await reports 2/2 docker service ls -f name=scaled
  await reports '"Reason":"at-min"' api /services/scaled/autoscale
}

create_containers() {
  docker network create --label tier=local private
  docker run -d --name running --network private --restart always -p 8091:80 -v notes:/notes -l app=notes -e A=1 "$image" \
    sh -c 'mkdir -p /notes/dir; echo kept >/notes/note; echo out; echo err >&2; exec serve'
  docker run --name exited --network none -v /anonymous "$image" sh -c 'echo bye; exit 7' || [ $? = 7 ]
  await reports out docker logs running
  docker create --name created --mount type=volume,src=notes,dst=/dir,volume-subpath=dir "$image"
  docker volume create -o type=tmpfs -o device=tmpfs -o o=size=1m scratch
  docker volume create -d external -o tier=gold plugged
  docker run -d --name plugged --network none -v plugged:/data "$image" sleep 9999
}

create_routes() {
  echo "ann:$(openssl passwd -6 -salt salt sesame)" | utf16 le | docker secret create htpasswd -
  service site "${on_h1[@]}" --label shoal.http.host=site.example.com --label shoal.http.basic-auth=htpasswd "$image"
  await reports site.example.com api /cluster/ingress/certificates
}

create_dns() {
  printf 'hmac-sha256:shoal:c2VjcmV0c2VjcmV0c2VjcmV0' | utf16 le | docker secret create dns-key -
  # The command fails because no node has a public address, but it stores the settings.
  shoal dns enable --provider rfc2136 --server 127.0.0.1:9 --secret dns-key --zone example.org || reports rfc2136 shoal dns ls
}

create_cluster_volume() {
  local path mounts=()
  mkdir "$work/csi"
  cp "$(node -p process.execPath)" "$work/csi/node"
  esbuild test/e2e/support/csi-driver.ts --bundle --platform=node --log-level=error --outfile="$work/csi/driver.cjs"
  for path in /lib /lib64 /usr; do [ ! -e $path ] || mounts+=(--mount "type=bind,src=$(realpath $path),dst=$path,ro"); done
  service driver "${on_h1[@]}" --label shoal.csi.id=strict.csi.test --label shoal.csi.type=monolith "${mounts[@]}" \
    --mount "type=bind,src=$work/csi,dst=/csi-data" "$image" /csi-data/node /csi-data/driver.cjs /csi-data h1
  await reports strict.csi.test docker node inspect h1
  docker volume create -d strict.csi.test --type mount --required-bytes 1M --label tier=gold shared
  service holder --mount type=cluster,src=shared,dst=/data "$image"
  await has_task holder Running
}

# write_project VOLUME MODE
write_project() {
  mkdir -p "$work/shop"
  echo 'debug = no' >"$work/shop/app.conf"
  cat >"$work/shop/compose.yaml" <<END
services:
  app:
    image: $image
    command: [sh, -c, "[ -e /files/order ] || echo order >/files/order; exec serve"]
    environment: {MODE: $2}
    volumes: ["$1:/files"]
    configs: [conf]
    stop_grace_period: 1s
    deploy: {placement: {constraints: [node.hostname==h1]}, update_config: {monitor: 1s}}
configs: {conf: {file: ./app.conf}}
volumes: {$1: {}}
END
}

deploy=(stack deploy --resolve-image never -c "$work/shop/compose.yaml")

create_stacks() {
  write_project files one
  docker "${deploy[@]}" --detach blog
  await has_task blog_app Running
  ! since b03e9246 || shoal "${deploy[@]}" shop
}

update_stacks() {
  write_project files two
  # A service that Docker's client has deployed gets the meaning compose-0.3.
  shoal "${deploy[@]}" blog
  shoal "${deploy[@]}" shop
  since b0dae96c || return 0
  write_project orders two
  shoal "${deploy[@]}" --keep-data --yes shop
}

move_volumes() {
  docker node update --availability pause h2
  service moved --mount type=volume,src=moved,dst=/data "$image" sh -c '[ -e /data/origin ] || echo h1 >/data/origin; exec serve'
  await has_task moved Running
  docker node update --availability active h2
  shoal volume move moved --to h2
  await has_task moved Running
  since b0dae96c || return 0
  shoal volume empty rows
  docker run --rm --network none -v spare:/data "$image" sh -c 'echo spare >/data/file'
  shoal volume empty spare --node h1
}

# write_slow_project VOLUME: the task ignores its stop signal, so a transfer of its volume does not end.
write_slow_project() {
  cat >"$work/shop/compose.yaml" <<END
services:
  db:
    image: $image
    command: [sh, -c, "echo row >/data/rows; trap 'echo stopping' TERM; while :; do sleep 1; done"]
    volumes: ["$1:/data"]
    stop_grace_period: 30m
volumes: {$1: {}}
END
}

create_slow_stacks() {
  docker node update --availability pause h2
  write_slow_project data
  shoal "${deploy[@]}" moving
  ! since b0dae96c || for each in emptying renaming; do shoal "${deploy[@]}" $each; done
  docker node update --availability active h2
}

begin_transfers() {
  "${client[@]}" volume move moving_data --to h2 &
  await is_stopping moving_db
  since b0dae96c || return 0
  "${client[@]}" volume empty emptying_data &
  write_slow_project other
  "${client[@]}" "${deploy[@]}" --keep-data --yes renaming &
  for each in emptying renaming; do await is_stopping ${each}_db; done
}

follow_git() {
  local git=(git -C "$work/git/site" -c user.name=Ann -c user.email=ann@example.com)
  git init -qb main "$work/git/site"
  echo "services: {web: {image: '$image', deploy: {replicas: 0}}}" >"$work/git/site/compose.yaml"
  "${git[@]}" add .
  "${git[@]}" commit -qm 'Add the site'
  printf git-token >"$work/git/token"
  # The proxy has the port 443 only once a route exists.
  start_on_h1 node "$PWD/test/e2e/support/git-https.ts" "$work/git"
  await reports :443 local_cluster exec --host h1 -- ss -ltn
  shoal git follow https://127.0.0.1/site --stack followed --token-file "$work/git/token"
  shoal git pause --stack followed
  local_cluster exec --host h1 -- sh -c 'kill "$(cat /run/started.pid)"'
}
