# Settings of this host. The keys are shoald's flags without the leading dashes (see man shoald) and the keys of Docker's
# daemon.json. Command-line flags take precedence. After a change, run `systemctl restart shoald`. Containers keep running.

# state-dir: /var/lib/shoal
# hostname: NAME
# advertise-address: ADDRESS       # the address that other nodes connect to, if this host has several
# label: [rack=1]                  # for constraints: engine.labels.rack
# dashboard-addr: 0.0.0.0:2378     # managers only: serves the dashboard over HTTPS
# metrics-addr: 127.0.0.1:9323     # for Prometheus
# acme-dns-program: /etc/shoal/dns   # managers only: changes TXT records for DNS-01 challenges
# address-program: /etc/shoal/address   # managers only: routes a floating address to a node
# host-program: /etc/shoal/hosts   # managers only: provisions hosts for node autoscaling
# replication-volume-group: shoal   # the LVM volume group for replicated volumes
# replication-directory: /srv/replicated   # or a directory for them, on a host with one disk
# insecure-registry: [registry.example:5000]
# registry-mirrors: [https://mirror.example]
# log-opts: {max-size: 10m, max-file: "3"}
