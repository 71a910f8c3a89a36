// A node keeps the driver and the options with which it has created a volume. A task that requests others is rejected, and
// one that requests none gets the old storage.

import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { STACK_LABEL } from '../../labels/names.ts';
import { REPLICATED_DRIVER } from '../../model/volume/cluster-mounts.ts';
import { MASK } from '../../model/volume/option-credentials.ts';
import { effectiveOptions } from '../../model/volume/volume-options.ts';
import { printable } from '../../text/text.ts';
import { mountsOf } from './bind-records.ts';

/** Returns a refusal for each volume that the stack mounts, and whose driver or options a deployment would change. */
export function volumeDriverRefusals(
  live: readonly ServiceSpecJson[],
  wanted: readonly ServiceSpecJson[],
): string[] {
  const [before, after] = [declaredVolumes(live), declaredVolumes(wanted)];
  return [...after].flatMap(([volume, versions]) => {
    const current = before.get(volume) ?? [];
    // Services can disagree about a volume, and a deployment can then select any of their versions.
    const changed = versions
      .map((version) => current.map((one) => changedKeys(one, version)))
      .find((all) => all.length > 0 && all.every((keys) => keys.length > 0))?.[0];
    if (changed === undefined) return [];
    return printable(
      `cannot change ${changed.join(', ')} of the existing volume ${volume}: a volume keeps the settings of its creation. To get a new volume, give it another "name" in the file. The plan then shows whether you have to copy its data`,
    );
  });
}

type Settings = ReadonlyMap<string, string>;

/** An external volume has no settings in a spec, and the managers convert and check replicated volumes. */
function declaredVolumes(specs: readonly ServiceSpecJson[]): Map<string, Settings[]> {
  const isDeclared = ({ Type, Source = '', VolumeOptions }: MountJson) =>
    Type === 'volume' &&
    Source !== '' &&
    !/\.Task\.(ID|Name)/.test(Source) &&
    VolumeOptions?.Labels?.[STACK_LABEL] !== undefined &&
    VolumeOptions.DriverConfig?.Name !== REPLICATED_DRIVER;
  const mounts = Map.groupBy(specs.flatMap(mountsOf).filter(isDeclared), (one) => one.Source ?? '');
  return new Map(Array.from(mounts, ([volume, all]) => [volume, all.map(settingsOf)]));
}

/** Returns the settings by their keys in a Compose file. */
function settingsOf({ VolumeOptions }: MountJson): Settings {
  const { Name, Options = {} } = VolumeOptions?.DriverConfig ?? {};
  const driver = (Name || 'local').replace(/:latest$/, '');
  const options = Object.entries(driver === 'local' ? effectiveOptions(Options) : Options);
  return new Map([
    ['driver', driver],
    ...options.map(([key, value]) => [`driver_opts.${key}`, value] as const),
  ]);
}

/** The API masks a password for some callers, so such a value cannot be compared. */
function changedKeys(live: Settings, wanted: Settings): string[] {
  return [...new Set([...live.keys(), ...wanted.keys()])].filter(
    (key) =>
      live.get(key) !== wanted.get(key) && !(wanted.has(key) && live.get(key)?.includes(MASK)),
  );
}
