import { ShoalError } from '../../../../shared/errors.ts';
import type { MapName } from './tables.ts';
import type { ProxyProcess } from './types.ts';

export type Layout = ReturnType<typeof layoutOf>;

/** Returns the paths of HAProxy's files and sockets. */
export function layoutOf({
  directory,
  socketDirectory,
}: Pick<ProxyProcess, 'directory' | 'socketDirectory'>) {
  for (const path of [directory, socketDirectory]) {
    if (!/^[\w./+-]+$/.test(path)) {
      throw new ShoalError(
        'invalid-argument',
        `the HTTP proxy cannot use the directory "${path}": use a run directory whose path has only letters, digits and the characters . _ + -`,
      );
    }
  }
  return {
    config: `${directory}/haproxy.cfg`,
    script: `${directory}/actions.lua`,
    buckets: `${directory}/buckets.map`,
    /** Describes the parts of the configuration that only a reload changes. */
    loaded: `${directory}/loaded.map`,
    /** The policies of the request queues. The file is always empty, because only a running shoald maintains them. */
    policies: `${directory}/policies.map`,
    certificateList: `${directory}/certificates.list`,
    /** Lists the default certificate, which only a reload can choose. */
    defaultList: `${directory}/default-certificate.list`,
    certificate: (host: string) => `${directory}/${fileNameOf(host)}`,
    map: (name: MapName) => `${directory}/${name}.map`,
    masterSocket: `${socketDirectory}/master`,
    workerSocket: `${socketDirectory}/worker`,
    authSocket: `${socketDirectory}/auth`,
    probeSocket: `${socketDirectory}/probe`,
    /** No process listens on this socket. */
    absentSocket: `${socketDirectory}/absent`,
    relaySocket: `${socketDirectory}/relay`,
    callsSocket: `${socketDirectory}/calls`,
    /** Replaces a port of the host in a proxy that serves only internal routes. */
    unusedSocket: (frontend: string) => `${socketDirectory}/${frontend}`,
  };
}

/** A host name can be too long for a suffix. The underscore separates certificates from the other files. */
function fileNameOf(host: string): string {
  return `_${host.replace('*', '_')}`;
}
