// Formats the progress of a deployment, with one line for each service.
import type { ReleaseJson, ReleaseServiceJson } from '../../shared/docker/api/release.ts';

export type ServiceProgress = Readonly<{
  name: string;
  text: string;
  /** Whether the deployment is waiting for this service. */
  isAwaited: boolean;
}>;

const APPLIED = { create: 'created', update: 'updated', remove: 'removed', keep: 'unchanged' };

/** Reports whether only the removals are left that wait until the changed services are ready. */
export function isApplied({ Services }: ReleaseJson): boolean {
  const changes = Services.filter(({ Action }) => Action !== 'keep');
  const others = changes.filter(({ Action }) => Action !== 'remove');
  return (others.length > 0 ? others : changes).every(({ Applied }) => Applied > 0);
}

/** Returns the progress of each service of a release, by the names in the Compose file. */
export function releaseProgress(release: ReleaseJson): ServiceProgress[] {
  const { Stack, State, Services, Waiting, FailedService } = release;
  const isRunning = State === 'deploying';
  // Until all changes are applied, a release observes only the dependencies of the next ones.
  const isObserved =
    State === 'deployed' || (isRunning && isApplied(release) && Waiting.length > 0);
  const textOf = ({ Name, Action, Applied }: ReleaseServiceJson) => {
    if (Name === FailedService) return 'failed';
    if (Action === 'keep') return APPLIED.keep;
    if (Applied === 0) return isRunning || State === 'paused' ? 'waiting' : 'skipped';
    return isObserved && Action !== 'remove' ? `${APPLIED[Action]}, ready` : APPLIED[Action];
  };
  return Services.map((service) => {
    const { Name } = service;
    const awaited = Waiting.find((one) => one.Name === Name);
    return {
      name: Name.startsWith(`${Stack}_`) ? Name.slice(Stack.length + 1) : Name,
      text: awaited?.Text ?? textOf(service),
      isAwaited: awaited !== undefined,
    };
  });
}

/** Returns at most `maxLines` lines, sorted by name. If not all services fit, the awaited ones are preferred. */
export function progressLines(
  services: readonly ServiceProgress[],
  { maxLines = Number.POSITIVE_INFINITY, columns = Number.POSITIVE_INFINITY } = {},
): string[] {
  const byName = (a: ServiceProgress, b: ServiceProgress) => a.name.localeCompare(b.name, 'en');
  const count = services.length > maxLines ? Math.max(1, maxLines - 1) : services.length;
  const shown = services
    .toSorted((a, b) => Number(b.isAwaited) - Number(a.isAwaited) || byName(a, b))
    .slice(0, count)
    .sort(byName);
  // The names get at most half of a narrow terminal, so that the progress stays visible.
  const width = Math.min(
    Math.max(...shown.map(({ name }) => name.length)),
    Math.max(4, Math.floor(columns / 2) - 4),
  );
  const fitted = (name: string) =>
    name.length > width ? `~${name.slice(1 - width)}` : name.padEnd(width);
  const lines = shown.map(({ name, text }) => `  ${fitted(name)}  ${text}`);
  const more = services.length - count;
  return more > 0 && maxLines > 1 ? [...lines, `  ... and ${more} more`] : lines;
}
