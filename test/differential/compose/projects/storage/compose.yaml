# Volumes, binds, secrets and configs.
services:
  app:
    image: example.test/app:1
    volumes:
      - shared:/data
      - ./uploads:/uploads
      - ./seed:/seed
      - ./conf/app.conf:/etc/app.conf
      - /srv/compose-test/created:/created
      - /anonymous
      - {type: volume, source: seeded, target: /seeded}
      - {type: tmpfs, target: /cache, tmpfs: {size: 4m, mode: 0o1770}}
    tmpfs: ["/var/lock:size=2m,mode=755,exec", /scratch]
    shm_size: 16m
    secrets:
      - from-file
      - {source: from-variable, target: token, uid: "901", gid: "902", mode: 0o440}
    configs:
      - from-file
      - {source: inline, target: /etc/inline.conf, uid: "901", gid: "902", mode: 0o640}
      - {source: from-variable, target: /etc/variable.conf}
    restart: always

  web:
    image: example.test/web:1
    user: "1000"
    volumes:
      - shared:/data:ro
      - ./uploads:/var/www/uploads:ro
      - ./site:/var/www/site:ro
      - ./conf/start.sh:/usr/local/bin/start.sh:ro
      - /etc/passwd:/host/passwd:ro
      - /proc:/host/proc:ro
      - type: bind
        source: ./cache
        target: /var/cache/web
        consistency: cached
        bind: {create_host_path: true, propagation: rprivate, recursive: enabled}
      - {type: volume, source: empty, target: /seeded, read_only: true, volume: {nocopy: true}}
    restart: always

  worker:
    image: example.test/app:1
    depends_on: [app]
    volumes:
      - ./seed/nested:/nested
      - existing:/existing
      - {type: volume, source: seeded, target: /part, volume: {subpath: directory}}
    restart: always

  backup:
    image: example.test/app:1
    volumes_from: [worker]
    restart: always

volumes:
  shared: {driver: local, labels: {com.example.backup: daily}}
  seeded: {name: storage-seeded}
  empty:
  existing: {external: true, name: storage-existing}

secrets:
  from-file: {file: conf/password, name: storage-password, labels: {com.example.kind: password}}
  from-variable: {environment: TOKEN}

configs:
  from-file: {file: conf/app.conf, name: storage-settings, labels: {com.example.kind: settings}}
  inline: {content: "token=${TOKEN}\n"}
  from-variable: {environment: TOKEN}
