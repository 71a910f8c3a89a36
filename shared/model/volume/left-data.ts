import { isHostPath } from './bind-paths.ts';

/** Returns a text such as `volume shop_media` or `host path /srv/media`. */
export function dataText(name: string): string {
  return `${isHostPath(name) ? 'host path' : 'volume'} ${name}`;
}

/** Describes a task that runs without the data that its volume had on a lost node. */
export function leftDataCause(volume: string, leftOn: string): string {
  return `started without the data of ${dataText(volume)}, which is on ${leftOn}`;
}

/** The node can be removed later, so the text leaves the commands to the list of problems. */
export function leftDataText(volume: string, leftOn: string): string {
  return `${leftDataCause(volume, leftOn)}: "shoal status" shows how to choose a copy with "shoal volume use"`;
}
