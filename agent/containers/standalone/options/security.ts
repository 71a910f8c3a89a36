import { ShoalError } from '../../../../shared/errors.ts';
import type { ContainerSecurity } from '../../runtime/options.ts';
import type { HostConfigRequest } from './host-config.ts';

type SecurityOptions = Pick<
  HostConfigRequest,
  'securityOpt' | 'privileged' | 'maskedPaths' | 'readonlyPaths'
>;

/** Converts the security options. Throws `invalid-argument` with Docker's message for an invalid option. */
export function securityOf(requested: SecurityOptions): ContainerSecurity {
  const { securityOpt, privileged, maskedPaths, readonlyPaths } = requested;
  const options = securityOpt.map(parseOption);
  const last = (name: string) => options.findLast((option) => option.name === name)?.value;
  const labels = options.flatMap(({ name, value }) => (name === 'label' ? [value] : []));
  const [seccomp, apparmor] = [last('seccomp'), last('apparmor')];
  const [noNewPrivileges, writableCgroups] = SWITCHES.map(last);
  return {
    ...(privileged ? { privileged } : {}),
    ...(noNewPrivileges === undefined ? {} : { noNewPrivileges: noNewPrivileges === 'true' }),
    ...(seccomp ? { seccomp } : {}),
    ...(apparmor ? { apparmor } : {}),
    ...(labels.length > 0 ? { labels } : {}),
    ...(writableCgroups === undefined ? {} : { writableCgroups: writableCgroups === 'true' }),
    ...(maskedPaths === undefined ? {} : { maskedPaths }),
    ...(readonlyPaths === undefined ? {} : { readonlyPaths }),
  };
}

const SWITCHES = ['no-new-privileges', 'writable-cgroups'];
const TRUE = /^(1|t|true)$/i;
const FALSE = /^(0|f|false)$/i;

function parseOption(option: string): { name: string; value: string } {
  const refused = new ShoalError(
    'invalid-argument',
    `invalid --security-opt: ${JSON.stringify(option)}`,
  );
  if (SWITCHES.includes(option)) return { name: option, value: 'true' };
  if (option === 'disable') return { name: 'label', value: option };
  // Older clients use a colon as the separator.
  const [, name = '', value = ''] = /^([^=:]+)[=:](.*)$/s.exec(option) ?? [];
  if (SWITCHES.includes(name)) {
    if (TRUE.test(value)) return { name, value: 'true' };
    if (FALSE.test(value)) return { name, value: 'false' };
    throw refused;
  }
  if (!['label', 'apparmor', 'seccomp'].includes(name)) throw refused;
  return { name, value };
}
