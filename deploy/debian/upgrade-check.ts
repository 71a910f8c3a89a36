// The part of preinst that refuses an installation before dpkg replaces anything. It is also the only code of this version
// that runs before an upgrade which the previous release's client and leader carry out.
import { apiRequest } from '../../shared/maintenance/api-request.ts';
import { quote } from '../../shared/maintenance/shell.ts';
import { CURRENT_FORMAT } from '../../shared/migrations/format.ts';
import { MIGRATIONS } from '../../shared/migrations/list.ts';
import { UPGRADE_WAYS } from '../../shared/upgrade-path.ts';
import { PREVIOUS_RELEASE } from '../../shared/version.ts';

/** Returns shell commands that exit with a message if this version cannot replace the installed one, which is `$2`. */
export function upgradeCheck(
  stateDirectory = '/var/lib/shoal',
  runDirectory = '/run/shoal',
): string {
  const socket = `${runDirectory}/shoal.sock`;
  const get = (path: string) => `${apiRequest({ socket, path, timeoutSeconds: 30 })} 2>/dev/null`;
  const rebootChecks = MIGRATIONS.flatMap(({ host }) => host ?? []).map(
    ({ rebootCheck }) =>
      `sh -c ${[rebootCheck, 'sh', stateDirectory, runDirectory].map(quote).join(' ')}`,
  );
  return String.raw`# dpkg also runs this script to undo a failed upgrade, which must not fail.
[ "$1" = install ] || [ "$1" = upgrade ] || exit 0
refuse() { printf '%s\n' "$@" >&2; exit 1; }
daemon=$(${get('/version')} | sed -n 's/.*"Platform":{"Name":"Shoal \([^"]*\)".*/\1/p')
# Only a running manager has the list of nodes. A node without a hostname has never connected.
cluster=$(${get('/cluster/maintenance?stale=1')} || true)
old=$({
  # The run directory exists from the first start of shoald until the next boot. Without it, no container is running.
  if [ -n "$2" ] && { [ -e ${quote(runDirectory)} ] || systemctl is-active --quiet shoald 2>/dev/null; }; then echo "$2 this host"; fi
  [ -z "$daemon" ] || echo "$daemon this host"
  printf '%s\n' "$cluster" | tr '{' '\n' | sed -n 's/.*"Hostname":"\([^"]\+\)".*"Version":"\([^"]*\)".*/\2 \1/p'
} | sort -u | while read -r version name; do
  if dpkg --compare-versions "$version" lt ${PREVIOUS_RELEASE}; then echo "  $name runs Shoal $version"; fi
done)
[ -z "$old" ] || refuse 'cannot install this version of Shoal, because these nodes are too old:' "$old" \
  'If a node is gone for good, remove it with "shoal node rm --force".' ${quote(UPGRADE_WAYS)}
format=$(printf '%s\n' "$cluster" | sed -n 's/.*"Format":\([0-9]*\).*/\1/p')
[ -z "$format" ] || [ "$format" -le ${CURRENT_FORMAT} ] ||
  refuse "cannot downgrade Shoal, because the cluster's state has been migrated to format $format. To go back, restore the backup from before the upgrade."
reboot=$(${rebootChecks.join('; ')}; true)
[ -z "$reboot" ] || refuse "cannot install this version of Shoal: $reboot"
`;
}
