export type KernelInstallation = Readonly<{
  /** The content of /etc/os-release. */
  osRelease: string;
  /** The output of `uname -r`. */
  kernelRelease: string;
  /** Node's name of the architecture. */
  architecture: string;
}>;

/** The last Ubuntu LTS release that ships part of its kernel modules in a separate package. */
const LAST_UBUNTU_WITH_EXTRA = 24.04;

/** Returns the instruction for installing a module that the running kernel lacks. */
export function moduleRemedy({
  osRelease,
  kernelRelease,
  architecture,
}: KernelInstallation): string {
  const field = (name: string) => new RegExp(`^${name}="?([^"\n]*)`, 'm').exec(osRelease)?.[1];
  if (field('ID') === 'ubuntu') {
    const extra = Number(field('VERSION_ID')) <= LAST_UBUNTU_WITH_EXTRA ? '-extra' : '';
    return `install the package linux-modules${extra}-${kernelRelease}`;
  }
  // Raspberry Pi OS identifies itself as Debian, but does not boot Debian's kernel.
  if (field('ID') === 'debian' && !kernelRelease.includes('rpi')) {
    const name = architecture === 'x64' ? 'amd64' : architecture;
    return `install the package linux-image-${name} and reboot`;
  }
  return 'install a kernel that has the module, and reboot';
}
