import { isForwarding } from '../../../../shared/model/logging/log-driver.ts';
import { isTuningOption } from '../../../../shared/model/logging/log-options.ts';
import type { ApparmorStatus } from '../../runtime/security/apparmor.ts';
import type { HostConfigRequest } from './host-config.ts';
import { securityOf } from './security.ts';

/** The Linux security modules that are enabled on this host. */
export type Confinement = Readonly<{ apparmor: ApparmorStatus; selinux: boolean }>;

const IGNORED_VOLUME_DRIVER =
  "WARNING: the container-wide volume-driver configuration is ignored for volumes specified via 'mount'. Use '--mount type=volume,volume-driver=...' instead";
const CONSISTENCIES = ['cached', 'delegated', 'consistent'];

/** Returns a warning for each option that has no effect on this host. As in Docker, the container is still created. */
export function ignoredOptionWarnings(requested: HostConfigRequest, host: Confinement): string[] {
  const { mounts, binds, logConfig } = requested;
  const { apparmor = 'unconfined', labels = [] } = securityOf(requested);
  const consistency = [
    ...mounts.map((mount) => mount.consistency),
    ...binds.flatMap((bind) => (bind.split(':')[2] ?? '').split(',')),
  ].find((word) => CONSISTENCIES.includes(word));
  const isForwarded = isForwarding(logConfig.type);
  const logOptions = isForwarded ? Object.keys(logConfig.config).filter(isTuningOption) : [];
  const label = host.selinux ? undefined : labels.find((each) => each !== 'disable');
  const [apparmorReason = 'AppArmor is disabled on this host'] = host.apparmor.warnings;
  const hasVolumeMount = mounts.some(({ type }) => type === 'volume');
  return [
    ...(requested.volumeDriver !== '' && hasVolumeMount ? [IGNORED_VOLUME_DRIVER] : []),
    ...(consistency === undefined
      ? []
      : [
          `The mount consistency "${consistency}" has no effect: mounts on Linux are always consistent.`,
        ]),
    ...logOptions.map(
      (name) =>
        `The log option "${name}" has no effect: logs are always buffered on this host until they are delivered.`,
    ),
    ...(apparmor === 'unconfined' || host.apparmor.isAvailable
      ? []
      : [`The AppArmor profile "${apparmor}" has no effect: ${apparmorReason}.`]),
    ...(label === undefined
      ? []
      : [`The SELinux label "${label}" has no effect: SELinux is disabled on this host.`]),
  ];
}
