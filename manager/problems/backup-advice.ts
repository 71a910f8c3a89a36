// The backup commands that remedies name.
import { formatCompactDuration } from '../../shared/docker/duration.ts';
import { msToNs } from '../../shared/docker/units.ts';
import type { BackupSchedule } from '../../shared/gen/shoal/v1/objects.ts';
import { quote } from '../../shared/maintenance/shell.ts';

const DAY_MS = 86_400_000;

/** Returns the command that adds all volumes to a schedule. It repeats the other settings, because it replaces them. */
export function allVolumesCommand(schedule: BackupSchedule): string {
  const { keepCount, keepForMs, volumes } = schedule;
  const flag = (name: string, value: string | number | undefined) =>
    value ? [`--${name}`, String(value)] : [];
  const words = [
    schedule.schedule,
    ...flag('to', schedule.target),
    ...flag('passphrase-secret', schedule.passphraseSecret),
    ...flag('endpoint', schedule.endpoint),
    ...flag('region', schedule.region),
    ...flag('credentials-secret', schedule.credentialsSecret),
    ...flag('profile', schedule.credentialsProfile),
    ...(schedule.virtualHosted ? ['--virtual-hosted'] : []),
    ...flag('ca-secret', schedule.caSecret),
    ...flag('time-zone', schedule.timeZone),
    ...flag('keep', keepCount),
    ...flag('keep-days', Math.ceil(keepForMs / DAY_MS)),
    ...flag('verify', schedule.verifySchedule),
    ...(volumes?.selected ?? []).flatMap((name) => flag('volume', name)),
    ...(volumes?.labeled ? ['--labeled-volumes'] : []),
    ...(volumes?.excluded ?? []).flatMap((name) => flag('exclude', name)),
    ...flag('max-pause', volumes?.maxPauseMs && formatCompactDuration(msToNs(volumes.maxPauseMs))),
    '--all-volumes',
  ];
  return `shoal backup schedule ${words.map(wordOf).join(' ')}`;
}

function wordOf(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : quote(text);
}
