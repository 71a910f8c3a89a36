import { apiRequest } from './api-request.ts';
import { APT, quote } from './shell.ts';

export type UpgradeOptions = Readonly<{
  /** A directory for the previous package and the log. It must not be reused for another attempt. */
  directory: string;
  packagePath: string;
  /** The socket of the Engine API. */
  socket: string;
  /** The time that shoald has to become ready after an installation. */
  timeoutMs: number;
  /** Whether to reinstall the previous package after a failure. A manager's data can be too new for that package. */
  rollsBack: boolean;
  /** A file that shoald keeps creating while it has a session with a manager. */
  sessionMarker: string;
}>;

/** The file in the script's directory that contains `RESULT_OK` or the reason of the failure. */
export const RESULT_FILE = 'result';
export const RESULT_OK = 'ok';

/** Rebuilds the installed package from its files, because apt does not keep the file from which it was installed. */
const REPACK = String.raw`
repack() {
  rm -rf tree && mkdir -p tree/DEBIAN || return
  dpkg-query --listfiles shoal >listed && dpkg-query --status shoal >status || return
  # dpkg keeps the configuration files that a package omits. If this one had the edited files, dpkg would regard them as
  # unedited, and the next upgrade would replace them.
  sed -n 's|^ \(/[^ ]*\) .*|\1|p' status >conffiles
  # With a merged /usr, the package's directory /lib is a link on the host. Such a link must not be copied.
  while IFS= read -r name; do
    if [ -f "$name" ] || { [ -L "$name" ] && ! grep -qF "$name/" listed; }; then printf '%s\n' "$name"; fi
  done <listed | grep -vxFf conffiles >files
  [ -s files ] && tar -cf files.tar -T files && tar -C tree -xpf files.tar && rm files.tar || return
  sed -e '/^\(Status\|Config-Version\|Conffiles\):/d' -e '/^ \//d' status >tree/DEBIAN/control
  for name in $(dpkg-query --control-list shoal); do
    dpkg-query --control-show shoal "$name" >"tree/DEBIAN/$name" || return
    case $name in pre* | post*) chmod 755 "tree/DEBIAN/$name" ;; esac
  done
  dpkg-deb -Znone --build tree previous.part && sync -d previous.part && mv previous.part previous.deb
}`;

/**
 * Returns a script that installs a package, waits for shoald, and records the result. It must not run as a child of
 * shoald, which the installation restarts. It can run again after an interruption.
 */
export function upgradeScript(options: UpgradeOptions): string {
  const { directory, packagePath, socket, timeoutMs, rollsBack, sessionMarker } = options;
  const seconds = Math.ceil(timeoutMs / 1000);
  return `set +e
umask 022
mkdir -p ${quote(directory)} && cd ${quote(directory)} || exit
marker=${quote(sessionMarker)}
finish() {
  rm -rf tree files.tar
  printf '%s\\n' "$1" >result.part && sync -d result.part && mv result.part ${RESULT_FILE}
  [ "$1" != ${RESULT_OK} ] || exit 0
  echo "$1"
  exit 1
}
reason() { tail -n 4 log | tr -s '\\r\\n' ' '; }
main_pid() { systemctl show --property=MainPID --value shoald.service; }
uptime_seconds() { cut -d. -f1 /proc/uptime; }
# The package restarts shoald only if its unit is enabled.
install_package() {
  before=$(main_pid)
  apt_install --reinstall "$@" || return
  [ "$(main_pid)" != "$before" ] || systemctl restart shoald.service
}
comes_back() {
  rm -f "$marker"
  end=$(($(uptime_seconds) + ${seconds}))
  while [ "$(uptime_seconds)" -le $end ]; do
    state=$(${apiRequest({ socket, path: '/readyz', timeoutSeconds: 5 })} 2>&1 | sed '$ {/^[0-9]*$/d;}')
    if [ "$state" = ok ]; then
      if [ -e "$marker" ]; then return 0; fi
      state='no session with a manager'
    fi
    sleep 0.25
  done
  return 1
}
${REPACK}
{ ${APT}
} >log 2>&1
if ${rollsBack} && [ ! -e previous.deb ]; then
  repack >log 2>&1 || finish "cannot save the installed package: $(reason)"
fi
if ! install_package ${quote(packagePath)} >log 2>&1; then problem="the installation failed: $(reason)"
elif comes_back; then finish ${RESULT_OK}
else problem="shoald was not ready within ${seconds} s ($state)"
fi
${rollsBack} || finish "$problem"
install_package --allow-downgrades "$PWD/previous.deb" >log 2>&1 ||
  finish "$problem; reinstalling the previous package failed: $(reason)"
comes_back || finish "$problem; the previous package was reinstalled, but is not ready either"
finish "$problem; the previous package was reinstalled"
`;
}
