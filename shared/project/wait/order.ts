import type { Need } from '../compose/stack.ts';
import { isOpen, type ServiceState, type ServiceStates } from './service-state.ts';

type Change = Readonly<{ name: string }>;

/** Returns the waiting changes whose dependencies have all been created or updated. */
export function unblocked<T extends Change>(waiting: readonly T[], needs: readonly Need[]): T[] {
  const open = new Set(waiting.map(({ name }) => name));
  const blocked = new Set(needs.filter(({ on }) => open.has(on)).map(({ service }) => service));
  return waiting.filter(({ name }) => !blocked.has(name));
}

/** Sorts changes so that each follows its dependencies. Changes that are part of a cycle, or wait for one, are omitted. */
export function inDependencyOrder<T extends Change>(
  changes: readonly T[],
  needs: readonly Need[],
): T[] {
  const ordered = new Set<T>();
  for (;;) {
    const next = unblocked(
      changes.filter((change) => !ordered.has(change)),
      needs,
    );
    if (next.length === 0) return [...ordered];
    for (const change of next) ordered.add(change);
  }
}

/** Returns the names of the services that the changes depend on. */
export function dependenciesOf(changes: readonly Change[], needs: readonly Need[]): string[] {
  const names = new Set(changes.map(({ name }) => name));
  return [...new Set(needs.filter(({ service }) => names.has(service)).map(({ on }) => on))];
}

/** Returns the changes whose dependencies have all reached the required state. Their monitor periods can still be open. */
export function satisfied<T extends Change>(
  changes: readonly T[],
  needs: readonly Need[],
  states: ServiceStates,
): T[] {
  const unmet = needs.filter(({ on, until, isOptional }) => {
    const state = states.get(on);
    if (state?.failure === undefined)
      return !(state?.reached[until] || (until === 'healthy' && state?.hasReadyTasks));
    // A crashed task is restarted also after its update has failed, and then runs for a moment.
    return !(isOptional || (state.reached[until] && state.isStable));
  });
  const blocked = new Set(unmet.map(({ service }) => service));
  return changes.filter(({ name }) => !blocked.has(name));
}

/** Returns the state of a service with a failure if another service waits for a completion that cannot happen. */
export function withEndlessWait(state: ServiceState, needs: readonly Need[]): ServiceState {
  const { name, endless, failure, reached } = state;
  if (endless === undefined || failure !== undefined) return state;
  const need = needs.find(({ on, until }) => on === name && until === 'completed');
  if (need === undefined) return state;
  return {
    ...state,
    reached: { ...reached, healthy: false },
    failure: `${need.service} waits for it to complete, but ${endless}`,
  };
}

/** Returns a warning for each service that was awaited with `service_healthy`, but has no health check. */
export function uncheckedWarnings(states: ServiceStates, needs: readonly Need[]): string[] {
  const unchecked = needs.filter(
    ({ on, until }) => until === 'healthy' && states.get(on)?.isUnchecked,
  );
  return [...new Set(unchecked.map(({ on }) => on))].map(
    (name) =>
      `${name} has no health check, so "condition: service_healthy" waits only until it has started: add a "healthcheck"`,
  );
}

/** Returns the services that are only optional dependencies. Their failure does not stop a deployment. */
export function optionalServices(needs: readonly Need[]): Set<string> {
  const required = new Set(needs.filter(({ isOptional }) => !isOptional).map(({ on }) => on));
  return new Set(needs.map(({ on }) => on).filter((name) => !required.has(name)));
}

/** Reports whether a deployment has nothing left to wait for. */
export function isSettled(states: ServiceStates, optional: ReadonlySet<string>): boolean {
  const isTolerated = ({ name, failure, isRepeating }: ServiceState) =>
    isRepeating || (optional.has(name) && failure !== undefined);
  return [...states.values()].filter(isOpen).every(isTolerated);
}

/** Returns a warning for each service of a settled stack that is not ready, or that nothing serves. */
export function unreadyWarnings(states: ServiceStates): string[] {
  return [...states.values()].flatMap((state) => {
    const { name, failure, isUnserved, hasExited, portWarning } = state;
    if (isUnserved)
      return `${name} exited with status 0, so nothing serves its ports: run the server in the foreground`;
    if (hasExited)
      return `${name} exited with status 0, and its restart policy does not start it again: set restart: always, or disable its health check if it is meant to finish`;
    if (state.lacksCommand)
      return `${name} ran its image's default command, which exited at once with status 0: set "command", or add a CMD to the Dockerfile. If it is meant to run once, set restart: "no"`;
    if (!isOpen(state) && !state.isRepeating) return portWarning ? `${name}: ${portWarning}` : [];
    return failure === undefined
      ? `${name} exited with status 0 and will be restarted: to run it once, set restart: "no". If it must keep running, check its command`
      : `${name}, which no service requires: ${failure.replace('\n', '. ')}`;
  });
}
