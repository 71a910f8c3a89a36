// Words that people search for, but that a section of the manual does not use in its heading. They include the names that
// other tools have for the same feature.

/** Maps a link, as it would be written in docs/README.md, to its keywords. */
export const KEYWORDS: Readonly<Record<string, string>> = {
  '../README.md':
    'overview, introduction, features, open source, free, license, alternative to Kamal, Coolify, Dokploy or Heroku',
  '../README.md#limits': 'production ready, stable, mature, limitations',
  '../README.md#try-it': 'demo, try locally, playground',
  '../README.md#performance': 'overhead, footprint, benchmark, idle memory',
  'tutorial.md': 'getting started, quick start, first steps, beginner, hello world',
  'concepts.md#hosts':
    'glossary, difference between manager vs worker, leader, Raft, control plane',
  'concepts.md#workloads':
    'glossary, difference between service vs task vs stack vs container, replicated vs global',
  'guides/access.md': 'user management, team, invite, multi-user, RBAC, multi-tenant',
  'guides/access.md#roles': 'read-only user, restrict a developer to one project, RBAC',
  'guides/access.md#authentication': 'API token, API key, revoke',
  'guides/access.md#reset-a-forgotten-password': 'lost admin password, locked out',
  'guides/access.md#two-factor-authentication-2fa': 'MFA, TOTP',
  'guides/access.md#audit-log': 'who changed or deployed what',
  'guides/access.md#sign-in-with-an-identity-provider': 'OAuth, Keycloak, Google login, LDAP, SAML',
  'guides/alerts.md': 'message when a container crashes or a server is down',
  'guides/alerts.md#get-notified-when-the-whole-cluster-is-down':
    "uptime monitoring, dead man's switch",
  'guides/alerts.md#discord-ntfy-and-email': 'SMTP, mail, disk almost full',
  'guides/availability-groups.md':
    'Patroni, Galera, MongoDB replica set, etcd, StatefulSet, clustered database',
  'guides/backups.md#back-up-to-s3':
    'MinIO, Cloudflare R2, Backblaze B2, object storage, offsite, bucket',
  'guides/backups.md#keep-or-delete-old-backups': 'retention, rotation',
  'guides/backups.md#select-volumes': 'exclude, consistent, snapshot',
  'guides/backups.md#verify-backups': 'test that backups work, integrity',
  'guides/backups.md#take-a-single-backup':
    'manual backup, download, export or import a volume, tar',
  'guides/backups.md#restore-only-the-clusters-state': 'Raft, etcd snapshot',
  'guides/build.md#build-args-and-build-secrets':
    'build-time environment variable, npm token, private packages',
  'guides/build.md#buildpacks-and-nixpacks': 'without a Dockerfile, Railpack',
  'guides/build.md#select-a-dockerfile-or-a-stage': 'multi-stage, build context, path',
  'guides/build.md#rebuild-without-the-cache': 'force rebuild',
  'guides/build.md#build-on-your-machine':
    'build server, remote builder, out of memory, Apple silicon Mac, M1, cross-compile, platform, amd64',
  'guides/build.md#images-without-a-registry':
    'local image, locally built, without pushing, save and load',
  'guides/build.md#cache': 'slow builds, layer caching, builder prune',
  'guides/certificates.md#lets-encrypt-and-other-acme-authorities':
    'enable HTTPS, automatic renewal, expiry, certbot, ZeroSSL, staging, ACME rate limit',
  'guides/certificates.md#lets-encrypt-letsencrypt-is-not-working':
    'renewal failed, not secure, invalid, expired, challenge failed, browser warning',
  'guides/certificates.md#wildcards-and-dns-01': 'DNS challenge',
  'guides/certificates.md#use-your-own-custom-certificate':
    'purchased, existing, upload, PEM, Cloudflare origin certificate',
  'guides/ci.md': 'continuous deployment, Jenkins, pipeline',
  'guides/ci.md#preview-deployments-for-pull-requests': 'review apps, PR, feature branch',
  'guides/containers.md': 'docker run, attach to an overlay network',
  'guides/csi-volumes.md': 'Longhorn, EBS, Ceph, storage class, cloud disk',
  'guides/csi-volumes.md#hetzner-cloud': 'block storage volume',
  'guides/csi-volumes.md#smb': 'mount a Windows share, NAS, storage box',
  'guides/dashboard.md': 'admin panel, web interface, visualizer',
  'guides/dashboard.md#open-the-dashboard': 'secure, expose publicly, port',
  'guides/data.md': 'persistence, stateful, encrypted backups, SQLite',
  'guides/data.md#keep-data-when-you-redeploy':
    'uploaded files disappear, vanish, gone, wiped, empty or reset after a deployment, data loss',
  'guides/data.md#choose-a-volume-type': 'GlusterFS, Ceph, distributed storage, mount an S3 bucket',
  'guides/databases.md#add-postgresql-mysql-mongodb-or-redis-to-a-stack':
    'accessory, add-on, safe in production',
  'guides/databases.md#connect-your-app-to-a-database':
    'connection string, URL, ECONNREFUSED, connection refused, localhost',
  'guides/databases.md#connect-to-a-database-from-your-laptop':
    'remote, external, public, SSH tunnel, pgAdmin, DBeaver',
  'guides/databases.md#import-an-sql-dump': 'seed, init script, export, migrate existing data',
  'guides/databases.md#dump-every-night': 'pg_dump, mysqldump, logical backup',
  'guides/deploy.md': 'first app, Node.js, Next.js, Rails, Django, Laravel, PHP',
  'guides/deploy.md#deploy-an-image-from-a-registry': 'prebuilt Docker image',
  'guides/deploy.md#see-what-is-running': 'status, list services',
  'guides/deploy.md#roll-back': 'revert, undo',
  'guides/deploy.md#deploy-a-change-with-zero-downtime':
    'site is briefly down, 502 during a deployment',
  'guides/dns.md#a-site-behind-cloudflare':
    'Cloudflare SSL mode, orange cloud, CDN, Flexible, Full strict',
  'guides/dns.md#cloudflare-tunnel': 'cloudflared, no public IP, CGNAT',
  'guides/floating-address.md':
    'VIP, virtual IP, keepalived, VRRP, reserved IP, MetalLB, kube-vip, failover IP',
  'guides/environments.md': 'dev, test, prod, multiple environments, destinations',
  'guides/environments.md#copy-productions-data-to-staging': 'clone or duplicate a database',
  'guides/firewalls.md': 'iptables, security group, harden',
  'guides/firewalls.md#restrict-a-published-port': 'ufw is ignored, open to the internet',
  'guides/firewalls.md#nat': 'public and private IP, advertise address',
  'guides/forward-auth.md': 'Authelia, Authentik, oauth2-proxy, login in front of an app',
  'guides/git.md': 'GitOps, auto deploy, git push',
  'guides/git.md#provide-values': 'environment variables',
  'guides/git.md#deploy-from-a-monorepo': 'subdirectory, subfolder, base directory, watch paths',
  'guides/health-checks.md': 'liveness, readiness, HEALTHCHECK, health endpoint',
  'guides/health-checks.md#checks-for-common-servers': 'curl or wget not found',
  'guides/health-checks.md#when-a-check-fails':
    'unhealthy, slow start, target failed to become healthy',
  'guides/health-checks.md#without-a-health-check': 'disable, skip',
  'guides/host-settings.md': 'daemon.json, daemon configuration, registry mirror',
  'guides/host-settings.md#change-the-data-directory': 'data-root, second disk, storage location',
  'guides/host-settings.md#pull-images-through-a-corporate-http-proxy':
    'server behind a company proxy, http_proxy',
  'guides/http.md':
    'ingress, built-in reverse proxy, expose an app to the internet, container port',
  'guides/http.md#routes':
    'same domain with different paths, path-based routing, frontend and backend, API',
  'guides/http.md#allow-only-some-ip-addresses-allowlist-or-whitelist':
    'restrict an admin page to an office IP or VPN, deny, ban, blacklist, fail2ban',
  'guides/http.md#custom-error-and-maintenance-pages': 'maintenance mode',
  'guides/http.md#websockets-server-sent-events-and-grpc':
    'socket.io, streaming, HTTP/2, TCP routing by domain',
  'guides/http.md#timeouts-and-upload-size':
    'large file upload fails, max body size, 413 entity too large, long request',
  'guides/http.md#basic-authentication': 'htpasswd',
  'guides/http.md#proxy-nodes-and-load-balancers': 'port 80 or 443 is taken',
  'guides/http.md#use-your-own-reverse-proxy-traefik-caddy-or-nginx':
    'disable the built-in proxy, Nginx Proxy Manager, external service',
  'guides/http.md#get-the-clients-real-ip-address':
    'X-Forwarded-For, X-Real-IP, remote address, PROXY protocol',
  'guides/image-trust.md#scan-images': 'CVE, Trivy, security scan',
  'guides/install.md#hosts': 'NTP, clock skew, time sync',
  'guides/job-queues.md': 'queue length, KEDA',
  'guides/jobs.md': 'batch, run once and exit, run to completion',
  'guides/jobs.md#scheduled-jobs':
    'scheduled task, periodic, recurring, every minute, daily, crontab, scheduler, trigger manually',
  'guides/local-volumes.md': 'stateful service, volume is empty on another node',
  'guides/local-volumes.md#several-replicas': 'shared uploads',
  'guides/local-volumes.md#share-files-between-nodes-with-nfs':
    'shared storage, ReadWriteMany, NAS, sync across hosts',
  'guides/local-volumes.md#where-volumes-are-stored': 'path, browse files, size limit, quota',
  'guides/local-volumes.md#fix-permission-denied-in-a-volume':
    'ownership, chown, UID, EACCES, not writable',
  'guides/local-volumes.md#move-a-volume': 'migrate, transfer or copy data to another host',
  'guides/local-volumes.md#delete-unused-volumes':
    'volume prune, no longer used, dangling, orphaned',
  'guides/logs.md': 'tail, follow, search, filter, grep, stdout, all replicas',
  'guides/logs.md#find-out-why-a-task-crashed': 'previous, exited, stopped or dead container',
  'guides/logs.md#forward-logs': 'aggregation, ELK, Elasticsearch, Fluentd, log drain',
  'guides/lost-server.md': 'HA, fault tolerance, outage, self-healing',
  'guides/lost-server.md#what-would-be-lost': 'single point of failure',
  'guides/lost-server.md#replace-a-server': 'failed, broken or died',
  'guides/lost-server.md#what-happens-when-a-node-goes-down': 'failover time, how long',
  'guides/mesh.md': 'WireGuard, public internet, private network',
  'guides/mesh.md#use-tailscale-or-another-vpn-instead': 'ZeroTier, NetBird',
  'guides/migrations.md': 'schema, pre-deploy hook, release phase, Prisma, db:migrate',
  'guides/monitoring.md': 'observability, metrics',
  'guides/move-from-docker.md': 'import existing containers',
  'guides/networks.md': 'internal DNS, reach another service by name, tasks.SERVICE',
  'guides/networks.md#expose-a-tcp-or-udp-port-or-a-port-range':
    'port mapping, game server, mail server, SMTP, MQTT, non-HTTP',
  'guides/networks.md#publish-a-port-only-on-localhost':
    'specific interface or IP, private, internal only, ports vs expose',
  'guides/networks.md#load-balancing-between-replicas': 'routing mesh, round robin, dnsrr, uneven',
  'guides/networks.md#network-aliases-and-container-names': 'container_name, another DNS name',
  'guides/networks.md#static-ip-addresses': 'fixed IP',
  'guides/networks.md#use-a-custom-dns-server': '/etc/hosts, extra_hosts, resolv.conf, nameserver',
  'guides/networks.md#connect-services-of-different-stacks':
    'external or shared network, between apps',
  'guides/networks.md#connect-to-the-host-from-a-container':
    'host.docker.internal, localhost of the host',
  'guides/node-autoscaling.md': 'cluster autoscaler, add servers automatically under load',
  'guides/placement.md': 'all replicas on the same node, distribution',
  'guides/placement.md#run-a-service-on-specific-nodes': 'node selector, assign, choose the server',
  'guides/placement.md#run-one-container-on-every-node': 'DaemonSet, global mode, each host',
  'guides/placement.md#affinity-and-anti-affinity':
    'max replicas per node, at most one per node, same node, colocate, zones',
  'guides/placement.md#keep-workloads-off-the-managers':
    'taint, dedicated manager, only on workers',
  'guides/placement.md#rebalance-tasks':
    'redistribute, new node stays empty, move a container to another node',
  'guides/placement.md#network-partitions': 'singleton, never two at the same time, split brain',
  'guides/plan.md': 'dry run, diff, preview what would change, validate',
  'guides/plan.md#scripts-and-ci': 'non-interactive, skip prompts',
  'guides/reboots.md': 'OS security updates, patching, apt upgrade, unattended-upgrades',
  'guides/recovery.md': 'restore on a new server, everything lost, rebuild',
  'guides/recovery.md#practice-with-a-drill': 'test a restore',
  'guides/registries.md':
    'registry credentials, authentication, unauthorized, imagePullSecrets, Harbor',
  'guides/registries.md#do-you-need-a-self-hosted-registry': 'local registry',
  'guides/releases.md': 'deployed version, previous deployments',
  'guides/releases.md#deploy': 'deploy lock, concurrent deployments, abort',
  'guides/releases.md#roll-back-manually': 'specific or older version',
  'guides/remote-access.md': 'kubeconfig, deploy from my machine',
  'guides/remote-access.md#over-ssh': 'SSH key, bastion, jump host',
  'guides/remote-access.md#contexts': 'switch between multiple clusters',
  'guides/remote-access.md#over-tls': 'expose the Docker API, TCP socket, 2376',
  'guides/replicated-volumes.md': 'storage replication, mirror, Longhorn',
  'guides/requirements.md': 'prerequisites, hardware, system requirements',
  'guides/requirements.md#how-many-servers-you-need':
    'one node, two nodes, three nodes, odd number, quorum',
  'guides/requirements.md#arm-raspberry-pi-and-other-operating-systems':
    'supported OS, Ubuntu, CentOS, Windows containers, Windows Server, LXC, Proxmox',
  'guides/requirements.md#servers-at-different-providers-or-at-home':
    'multi-region, hybrid, homelab, latency',
  'guides/resources.md#see-cpu-and-memory-usage': 'high CPU, consumption',
  'guides/resources.md#set-cpu-and-memory-limits-and-reservations': 'requests, mem_limit',
  'guides/resources.md#shared-memory-shm-size-ulimits-and-sysctls':
    'kernel parameters, too many open files',
  'guides/resources.md#when-memory-runs-out': 'OOM killed',
  'guides/resources.md#gpus-and-other-resources': 'CUDA',
  'guides/resources.md#privileged-services-capabilities-and-usb-devices':
    'cap_add, NET_ADMIN, serial port, Docker in Docker',
  'guides/route-options.md#set-and-remove-headers': 'custom security headers, CSP',
  'guides/route-options.md#redirects':
    'HTTP to HTTPS, turn off or disable SSL, non-www, apex, old domain to a new domain',
  'guides/route-options.md#strip-a-path-prefix': 'subdirectory, base path, rewrite',
  'guides/route-options.md#rate-limits': 'throttle, brute force',
  'guides/route-options.md#hsts': 'Strict-Transport-Security',
  'guides/scaling.md': 'horizontal scaling, instances',
  'guides/scaling.md#autoscale-between-min-and-max-replicas': 'HPA',
  'guides/scaling.md#scale-to-zero': 'serverless, on demand, wake',
  'guides/secrets.md': 'credentials, sensitive, /run/secrets',
  'guides/secrets.md#rotate-secrets-and-configs': 'change, edit, secret is in use, immutable',
  'guides/secrets.md#secret-drivers': 'Vault, 1Password, external secret manager',
  'guides/servers.md': 'create or initialize a cluster, swarm init, bootstrap',
  'guides/servers.md#setup-options': 'sudo user, advertise address, private network',
  'guides/servers.md#drain-a-node': 'cordon, evacuate',
  'guides/servers.md#rename-a-node': 'change the hostname',
  'guides/servers.md#node-certificates-expiry-and-rotation': 'x509 expired',
  'guides/servers.md#remove-a-server': 'leave the swarm, decommission, scale down the cluster',
  'guides/servers.md#managers': 'only manager died, recover, second manager',
  'guides/stacks.md': 'supported Compose keys, compose up and down',
  'guides/stacks.md#environment-variables-and-env-files':
    'env_file, interpolation, substitution, not set, not updated, ignored, shared, escape a dollar sign',
  'guides/stacks.md#set-a-containers-time-zone-timezone': 'TZ, wrong time, clock, UTC, local time',
  'guides/stacks.md#run-a-setup-service-before-the-others': 'init container',
  'guides/stacks.md#bind-mount-files-of-your-project':
    'relative path, source path does not exist, nginx.conf, ConfigMap, single file',
  'guides/stacks.md#run-multiple-apps-on-one-server': 'projects, namespaces',
  'guides/tasks.md': 'docker exec, SSH into a container, terminal, console, cp, port forwarding',
  'guides/troubleshooting.md#a-task-is-rejected-or-keeps-restarting':
    'CrashLoopBackOff, exits immediately, 0/1 replicas',
  'guides/troubleshooting.md#a-site-returns-502-bad-gateway-503-504-or-404':
    'site unreachable, no available server, page not found',
  'guides/troubleshooting.md#connections-fail':
    'not accessible from outside, routing mesh not working, connection reset, MTU',
  'guides/troubleshooting.md#a-container-cannot-resolve-a-service-name':
    'DNS resolution, ENOTFOUND, unknown host, bad address, cannot reach by name',
  'guides/troubleshooting.md#the-disk-is-full': 'no space left on device, disk usage, overlay2',
  'guides/troubleshooting.md#clean-up-old-images': 'prune, garbage collection, unused, dangling',
  'guides/troubleshooting.md#a-node-is-down-or-degraded': 'status down, NotReady, unreachable',
  'guides/troubleshooting.md#a-node-cannot-create-or-join-a-cluster': 'join timeout, invalid token',
  'guides/troubleshooting.md#a-task-stays-pending': 'not scheduled, insufficient resources',
  'guides/troubleshooting.md#a-task-fails':
    'no such image, pull access denied, ImagePullBackOff, exec format error',
  'guides/troubleshooting.md#a-port-cannot-be-published':
    'port is already allocated, address already in use, conflict',
  'guides/restarts.md#restart-a-service': 'force recreate',
  'guides/uninstall.md': 'reset, start over, purge',
  'guides/updates.md': 'rolling update, start-first',
  'guides/updates.md#pull-the-latest-image-of-a-tag': 'same tag, new image is not used',
  'guides/updates.md#restart-or-stop-a-service': 'pause',
  'guides/updates.md#control-an-update': 'parallelism, delay, update_config',
  'guides/updates.md#update-images-automatically': 'Watchtower, Shepherd',
  'guides/updates.md#graceful-shutdown': 'SIGTERM, stop_grace_period, drain connections',
  'guides/updates.md#canary-updates': 'traffic splitting, A/B, weighted',
  'guides/upgrade.md': 'update Shoal itself, newest version',
  'guides/values.md#generate-passwords': 'random',
};
