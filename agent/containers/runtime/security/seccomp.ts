import type { OciSeccomp } from '../spec/oci.ts';
import {
  ALLOWED_BY_CAPABILITY,
  ALWAYS_ALLOWED,
  BY_ARCHITECTURE,
  CLONE_NAMESPACE_FLAGS,
  ENOSYS,
  PERSONALITIES,
  SOCKET_FAMILIES,
} from './seccomp-table.ts';

const ALLOW = 'SCMP_ACT_ALLOW';

/**
 * Returns Docker's default profile for a container with these capabilities. Other system calls fail with EPERM, or with ENOSYS if they
 * are newer than the profile (see `compileSeccomp`).
 *
 * `architecture` is Node's name (`x64`, `arm64`). Other architectures get no profile. With `nativeOnly`, 32-bit programs are killed
 * at their first system call, and runc compiles the filter three times as fast.
 */
export function seccompProfile(
  held: readonly string[],
  architecture: string,
  nativeOnly = false,
): OciSeccomp | undefined {
  const specific = BY_ARCHITECTURE[architecture];
  if (specific === undefined) return undefined;
  const allowed = new Set([...ALWAYS_ALLOWED, ...specific.allowed]);
  for (const capability of held) {
    for (const name of ALLOWED_BY_CAPABILITY[capability] ?? []) allowed.add(name);
  }
  const canCreateNamespaces = held.includes('CAP_SYS_ADMIN');
  return {
    defaultAction: 'SCMP_ACT_ERRNO',
    architectures: nativeOnly ? specific.architectures.slice(0, 1) : specific.architectures,
    syscalls: [
      { names: [...allowed], action: ALLOW },
      // The kernel reads only the low 32 bits of the family, so the masks ignore the high bits as well.
      ...SOCKET_FAMILIES.map(([first, count]) => ({
        names: ['socket'],
        action: ALLOW,
        args: [{ index: 0, value: 2 ** 32 - count, valueTwo: first, op: 'SCMP_CMP_MASKED_EQ' }],
      })),
      ...PERSONALITIES.map((value) => ({
        names: ['personality'],
        action: ALLOW,
        args: [{ index: 0, value, op: 'SCMP_CMP_EQ' }],
      })),
      ...(canCreateNamespaces
        ? []
        : [
            {
              names: ['clone'],
              action: ALLOW,
              args: [{ index: 0, value: CLONE_NAMESPACE_FLAGS, op: 'SCMP_CMP_MASKED_EQ' }],
            },
            { names: ['clone3'], action: 'SCMP_ACT_ERRNO', errnoRet: ENOSYS },
          ]),
    ],
  };
}
