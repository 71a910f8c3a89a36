import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../../../../shared/errors.ts';
import { runCheckedSync } from '../../../../../shared/io/run-program.ts';
import type { Log } from '../../../../../shared/log.ts';
import { APPARMOR_PROFILE, apparmorProfile } from '../apparmor.ts';
import { type SelinuxContexts, selinuxContexts } from '../selinux.ts';

const LOADED_PROFILES = '/sys/kernel/security/apparmor/profiles';
const PATH = `${process.env.PATH}:/usr/sbin:/sbin`;

/** Reports whether AppArmor is enabled and whether SELinux is enforcing. */
export function hostConfinement(): { apparmor: boolean; selinux: boolean } {
  return {
    apparmor: readOr('/sys/module/apparmor/parameters/enabled').startsWith('Y'),
    selinux: readOr('/sys/fs/selinux/enforce') === '1',
  };
}

/**
 * Provides the default AppArmor profile. If AppArmor is enabled but the profile cannot be loaded, this is logged once.
 */
export class ApparmorHost {
  readonly #log: Log;
  readonly #isOn = hostConfinement().apparmor;
  #failed = false;
  #isCurrent = existsSync(`/etc/apparmor.d/${APPARMOR_PROFILE}`);

  constructor(log: Log) {
    this.#log = log;
  }

  /**
   * Returns the name of the default AppArmor profile, and loads the profile if the host's tools have unloaded it. The
   * first call also replaces the profile that an earlier Shoal version loaded, unless the administrator provides one in
   * /etc/apparmor.d.
   */
  profile(): string | undefined {
    if (!this.#isOn || this.#failed) return undefined;
    const isLoaded = `\n${readOr(LOADED_PROFILES)}`.includes(`\n${APPARMOR_PROFILE} (`);
    if (isLoaded && this.#isCurrent) return APPARMOR_PROFILE;
    this.#isCurrent = true;
    try {
      loadProfile();
      return APPARMOR_PROFILE;
    } catch (error) {
      if (isLoaded) {
        this.#log.warn('cannot update the AppArmor profile', { error: messageOf(error) });
        return APPARMOR_PROFILE;
      }
      this.#failed = true;
      this.#log.warn('failed to load the AppArmor profile, containers will run without AppArmor', {
        error: messageOf(error),
        remedy: 'install the apparmor package, then restart shoald',
      });
      return undefined;
    }
  }
}

function loadProfile(): void {
  const [daemon = ''] = readOr('/proc/self/attr/current').split(' ');
  const text = apparmorProfile(daemon || 'unconfined', {
    abi: existsSync('/etc/apparmor.d/abi/3.0'),
    tunables: existsSync('/etc/apparmor.d/tunables/global'),
    base: existsSync('/etc/apparmor.d/abstractions/base'),
  });
  // Skip the parser's cache, because /etc may be read-only.
  runCheckedSync('apparmor_parser', ['--skip-cache', '--replace'], {
    input: text,
    env: { ...process.env, PATH },
  });
}

/** Returns the base contexts for containers if SELinux is enforcing and its policy defines them. */
export function selinuxHost(log: Log): SelinuxContexts | undefined {
  if (!hostConfinement().selinux) return undefined;
  const policy = /^SELINUXTYPE=(\S+)/m.exec(readOr('/etc/selinux/config'))?.[1] ?? 'targeted';
  const contexts = selinuxContexts(readOr(`/etc/selinux/${policy}/contexts/lxc_contexts`));
  try {
    // This write validates the context. The kernel rejects one that the policy does not define.
    for (const context of [contexts.process, contexts.files])
      writeFileSync('/sys/fs/selinux/context', context);
    return contexts;
  } catch (error) {
    log.warn(
      'the SELinux policy has no container types, containers will run without SELinux labels',
      {
        error: messageOf(error),
        remedy: 'install the container-selinux package, then restart shoald',
      },
    );
    return undefined;
  }
}

/**
 * Sets the SELinux label for containers on directories. Files that are later created in them inherit the label, so
 * containers can access those files.
 */
export function labelForContainers(
  { files }: SelinuxContexts,
  directories: readonly string[],
  log: Log,
): void {
  try {
    for (const directory of directories) mkdirSync(directory, { recursive: true });
    runCheckedSync('chcon', [files, ...directories]);
  } catch (error) {
    log.warn('failed to set SELinux contexts, containers may be denied access to their files', {
      error: messageOf(error),
    });
  }
}

function readOr(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return ''; // A missing file means that the kernel lacks this security feature.
  }
}
