import { BRIDGE_PREFIX, DEFAULT_BRIDGE, hostLinkOf } from '../bridge/names.ts';
import { HOST_LINK_PREFIX, MESH_LINK, REPLICATION_LINK_PREFIX } from '../model/names.ts';

/** Shell patterns for Shoal's links in the host's namespace. The veth links of other programs have shorter names. */
const LINKS = [
  `${HOST_LINK_PREFIX}*`,
  DEFAULT_BRIDGE,
  `${BRIDGE_PREFIX}*`,
  hostLinkOf('?'.repeat(64)),
  MESH_LINK,
  `${REPLICATION_LINK_PREFIX}*`,
];
const HEADER = '# Written by shoald at each start. Shoal configures these links itself.';

/** networkd applies the first file that matches a link, and the names of netplan's files start with 10. */
export const NETWORKD_FILE = {
  path: '/run/systemd/network/05-shoal.network',
  text: `${HEADER}
[Match]
Name=${LINKS.join(' ')}

[Link]
Unmanaged=yes
`,
};

/** Unlike the list `unmanaged-devices`, a section neither replaces the administrator's list nor is replaced by it. */
export const NETWORK_MANAGER_FILE = {
  path: '/run/NetworkManager/conf.d/shoal.conf',
  text: `${HEADER}
[device-shoal]
match-device=${LINKS.map((link) => `interface-name:${link}`).join(';')}
managed=0
`,
};

/** networkd's types of Shoal's links. A link of wireguard-go has the type `none`. */
const LINK_TYPES = ['ether', 'bridge', 'wireguard', 'none'];
/** Conditions that only a particular device meets. */
const DEVICE_KEYS = ['MACAddress', 'PermanentMACAddress', 'Path'];

/** Reports whether the `.network` file could apply to one of Shoal's links. In doubt, the result is true. */
export function canMatchOwnLinks(networkFile: string): boolean {
  const sections = networkFile.split(/^(?=\[)/m);
  const section = sections.filter((text) => text.startsWith('[Match]')).join('');
  const conditions = [...section.matchAll(/^\s*(\w+)\s*=\s*([^!\s].*)$/gm)];
  const excludes = (key: string, candidates: readonly string[]) => {
    const patterns = conditions.flatMap(([, name, value = '']) =>
      name === key ? value.trim().split(/\s+/) : [],
    );
    const isCandidate = (pattern: string) => candidates.some((each) => canOverlap(pattern, each));
    return patterns.length > 0 && !patterns.some(isCandidate);
  };
  return !(
    excludes('Name', LINKS) ||
    excludes('Type', LINK_TYPES) ||
    DEVICE_KEYS.some((key) => conditions.some(([, name]) => name === key))
  );
}

/** Compares two shell patterns up to their first wildcards. */
function canOverlap(a: string, b: string): boolean {
  const [first = '', second = ''] = [a, b].map((pattern) => pattern.split(/[*?["']/)[0]);
  return first.startsWith(second) || second.startsWith(first);
}
