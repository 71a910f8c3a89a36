import type { Privileges } from '../../../shared/gen/shoal/v1/objects.ts';
import type { ContainerSecurity } from '../../containers/runtime/options.ts';

/** Converts a service's privileges to the equivalent of `docker run --security-opt`. */
export function securityOf(privileges: Privileges): ContainerSecurity {
  const { noNewPrivileges, seccompMode, seccompProfile, apparmorMode, selinux } = privileges;
  const { disable = false, ...parts } = selinux ?? {};
  const labels = disable
    ? ['disable']
    : Object.entries(parts).flatMap(([name, value]) => (value === '' ? [] : `${name}:${value}`));
  const seccomp = seccompMode === 'custom' ? seccompProfile.toString() : seccompMode;
  return {
    ...(noNewPrivileges ? { noNewPrivileges } : {}),
    ...(['', 'default'].includes(seccomp) ? {} : { seccomp }),
    ...(apparmorMode === 'disabled' ? { apparmor: 'unconfined' } : {}),
    ...(labels.length > 0 ? { labels } : {}),
  };
}
