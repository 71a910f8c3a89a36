import type { FailureLogJson, FailuresJson } from '../../shared/docker/api/advice.ts';
import { get } from './api.ts';
import { watchValue } from './feeds.ts';

/** Polls the recent failures of a service. The log of a failed task does not change, so it is read only once. */
export function watchFailures(
  id: string,
  onUpdate: (failures: FailuresJson) => void,
  signal: AbortSignal,
): void {
  let log: FailureLogJson | undefined;
  const read = async (): Promise<FailuresJson> => {
    const path = `services/${id}/failures`;
    const brief = await get<FailuresJson>(`${path}?tail=0`, signal);
    const [first] = brief.Slots;
    if (first === undefined || first.Cause === 'rejected') return brief;
    if (log?.TaskID === first.TaskID && log.Note === undefined) return { ...brief, Log: log };
    const full = await get<FailuresJson>(path, signal);
    log = full.Log;
    return full;
  };
  watchValue(read, onUpdate, signal);
}
