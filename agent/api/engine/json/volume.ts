import { ANONYMOUS_VOLUME_LABEL } from '../../../../shared/labels/names.ts';
import { withoutCredentials } from '../../../../shared/model/volume/option-credentials.ts';
import { isOutdated } from '../../../containers/volume/copy-choice.ts';
import type { Volume } from '../../../containers/volume/types.ts';
import { rfc3339 } from './meta.ts';

/** Returns the labels that clients see. As in Docker, anonymous volumes get an additional label that marks them. */
export function volumeLabels({ labels, anonymous }: Volume): Volume['labels'] {
  return anonymous ? { ...labels, [ANONYMOUS_VOLUME_LABEL]: '' } : labels;
}

export function volumeJson(volume: Volume) {
  const labels = volumeLabels(volume);
  const { options } = volume;
  const names = Object.keys(options);
  return {
    CreatedAt: rfc3339(volume.createdAtMs),
    Driver: volume.driver,
    Labels: Object.keys(labels).length > 0 ? labels : null,
    Mountpoint: volume.mountpoint,
    Name: volume.name,
    Options:
      names.length > 0
        ? Object.fromEntries(names.map((name) => [name, withoutCredentials(options[name] ?? '')]))
        : null,
    Scope: volume.isGlobal ? 'global' : 'local',
    ...(isOutdated(volume) && { Status: outdatedStatus(volume) }),
  };
}

function outdatedStatus({ movedTo, setAsideFrom }: Volume) {
  return {
    Outdated: true,
    ...(movedTo !== undefined && { MovedTo: movedTo }),
    ...(setAsideFrom !== undefined && { OriginalName: setAsideFrom }),
  };
}
