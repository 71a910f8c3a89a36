import type { ApparmorSystem } from '../../agent/containers/runtime/security/io/confinement.ts';

/** An AppArmor module in memory. */
export class FakeApparmor implements ApparmorSystem {
  isLoaded = false;
  /** If set, loading the profile fails with this message. */
  error: string | undefined;
  /** Number of attempts to load the profile. */
  loads = 0;

  isEnabled = () => true;
  hasCustomProfile = () => false;
  isProfileLoaded = () => this.isLoaded;
  loadProfile = () => {
    this.loads += 1;
    if (this.error !== undefined) throw new Error(this.error);
    this.isLoaded = true;
  };
}
