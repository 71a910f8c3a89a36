// The POSIX shell scripts that run on a server. They contain no secrets, because the server's process list shows them.

import { apiRequest } from '../../shared/maintenance/api-request.ts';
import { APT, quote } from '../../shared/maintenance/shell.ts';

export const SOCKET = '/run/shoal/shoal.sock';
/**
 * Is locked while the server creates or joins a cluster. That request outlives an interrupted command, and until it has
 * finished, shoald listens on the cluster's ports but reports that it is in no cluster.
 */
export const MEMBERSHIP_LOCK = '/run/shoal/setup.lock';
/** Holds the uploaded files until the installation has succeeded. */
export const WORK_DIRECTORY = '/var/cache/shoal-setup';

/** Installs a package file. apt never removes another package for it, such as Docker's. */
export function installScript(path: string): string {
  return `[ "$(dpkg-query -W -f '\${db:Status-Status}' shoal 2>/dev/null)" != installed ] || exit 0
${APT}
apt_install --reinstall ${quote(path)} git wireguard-tools`;
}

/** Installs what the mesh needs on a server that already has Shoal. The package only suggests it. */
export const WIREGUARD_SCRIPT = `${APT}
apt_install wireguard-tools`;

/**
 * Runs `script` in a session of its own, and prints its output. The script continues if the connection is lost, so that
 * dpkg is not interrupted. A second job waits for the first one. `tail --pid` of uutils 0.8 would drop the last lines.
 */
export function jobScript(script: string): string {
  return `mkdir -p ${WORK_DIRECTORY}
cd ${WORK_DIRECTORY}
flock -n lock true || echo 'waiting for an earlier setup to finish'
log=$(mktemp log.XXXXXX)
setsid flock -o -w 3600 lock sh -ec ${quote(script)} >"$log" 2>&1 </dev/null &
{ while kill -0 $! 2>/dev/null; do cat; sleep 1; done; cat; } <"$log"
rm -f "$log"
wait $!`;
}

/** Writes standard input to `path`. The file appears only if its digest is correct. */
export function uploadScript(path: string, sha256: string): string {
  return `mkdir -p ${WORK_DIRECTORY}
part=$(mktemp ${WORK_DIRECTORY}/part.XXXXXX)
trap 'rm -f "$part"' EXIT
cat >"$part"
[ "$(sha256sum <"$part")" = '${sha256}  -' ] || { echo 'the uploaded file has the wrong checksum'; exit 1; }
chmod 644 "$part"
mv "$part" ${quote(path)}`;
}

/** Starts shoald unless it responds, and waits for its API. */
export const START_SCRIPT = `responds() { ${apiRequest({ socket: SOCKET, path: '/_ping', timeoutSeconds: 10 })} >/dev/null 2>&1; }
responds || systemctl enable --quiet --now shoald
for attempt in $(seq 600); do
  if responds; then exit; fi
  sleep 0.5
done
journalctl -u shoald -n 10 --no-pager -o cat
exit 1`;

/** Lets remote docker clients reach a server that has no docker client. See `deploy/docker-stub`. */
export const DOCKER_STUB_SCRIPT = `stub=$(dirname "$(readlink -f "$(command -v shoal)")")/docker-stub
command -v docker >/dev/null || [ ! -x "$stub" ] || [ ! -w /usr/local/bin ] || ln -sf "$stub" /usr/local/bin/docker`;

/** Runs a build command on an uploaded archive, unless an earlier attempt has finished. The result is in `PATH.out`. */
export function buildScript(command: string, path: string): string {
  return `[ ! -d ${path}.out ] || exit 0
${APT}
apt_install
rm -rf ${path}.part
mkdir ${path}.part
(cd ${path}.part && ${command}) <${path}
mv ${path}.part ${path}.out`;
}
