// The names by which findings refer to storage, images and ports.

import { withoutOwner } from '../../access/owned-images.ts';
import { isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import { CONTENT_PATH } from '../../shipped/archive.ts';
import type { Storage } from './findings.ts';
import type { PortView } from './service-view.ts';

export function storageText({ kind, name, subpath }: Storage): string {
  if (kind === 'temporary') return name === 'tmpfs' ? 'a tmpfs' : `an ${name}`;
  if (kind === 'host-path') return `host path ${[name, subpath].filter(Boolean).join('/')}`;
  // The volume of a bind has its files in a fixed directory, which the user has not written in the file.
  const parts = subpath.split('/');
  const inside = parts.slice(isBindVolumeName(name) && parts[0] === CONTENT_PATH ? 1 : 0).join('/');
  const volume = `${kind === 'volume' ? '' : 'cluster '}volume ${name}`;
  return inside === '' ? volume : `${volume} (subpath ${inside})`;
}

/** Shortens the digest as Docker shortens ids, and omits the prefix that the cluster adds to the images of an operator. */
export function imageText(image: string): string {
  return withoutOwner(image).replace(/(@sha256:[0-9a-f]{12})[0-9a-f]+$/, '$1');
}

/** Returns a port in the short syntax of Compose, such as `8080:80/tcp`. */
export function portText({ published, target, protocol, addresses }: PortView): string {
  const host = addresses.map((address) => (address.includes(':') ? `[${address}]` : address));
  return `${[host.join(), published, target].filter(Boolean).join(':')}/${protocol}`;
}
