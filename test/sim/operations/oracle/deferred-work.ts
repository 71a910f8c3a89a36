import { isInScope } from '../../../../shared/access/scope.ts';
import type { Release, Service, ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Observer } from '../world/environment.ts';
import type { World } from '../world/world.ts';

/** Number of successful releases that the history keeps. */

/** The settings that the operator changes both manually and with releases. */
const SETTINGS: Readonly<Record<string, (spec: ServiceSpec | undefined) => unknown>> = {
  replicas: (spec) => spec?.mode?.$case === 'replicated' && spec.mode.value.replicas,
  labels: (spec) => spec?.labels.team,
  capabilities: (spec) => spec?.task?.container?.capabilityAdd.join(),
};

/** Checks that releases and undos act on the present state and within their author's scope, and what the history keeps. */
export function deferredWorkRule(world: World): Observer {
  /** The settings, as `SERVICE_ID SETTING`, whose last change was manual. */
  const manual = new Set<string>();
  const fail = (detail: string) => world.fail('deferred work', detail);

  function checkChange(
    release: Release | undefined,
    service: Service,
    previous: Service,
    isManual: boolean,
  ): void {
    const name = service.spec?.name;
    for (const [setting, read] of Object.entries(SETTINGS)) {
      if (read(service.spec) === read(previous.spec)) continue;
      const key = `${service.id} ${setting}`;
      if (release?.kind === 'undo' && manual.has(key))
        fail(`an undo reverts a manual change of the ${setting} of ${name}`);
      if (isManual) manual.add(key);
      else manual.delete(key);
    }
    // An undo returns from a replaced update whose steps have not finished, and keeps only its removals of privileges.
    const isReplaced =
      release?.kind === 'deploy' &&
      previous.preStart !== undefined &&
      service.specVersion !== previous.specVersion;
    if (isReplaced && SETTINGS.capabilities?.(previous.spec))
      manual.delete(`${service.id} capabilities`);
    if (release?.author === undefined || previous.spec === undefined) return;
    if (!isInScope(release.author.scope, previous.spec))
      fail(
        `release ${release.number} (${release.kind}) changes ${name} outside its author's scope`,
      );
  }

  return {
    restored: () => manual.clear(),
    committed({ changes }, { author }) {
      if (author !== 'control' && author !== 'orchestrator') return;
      const release = changes.flatMap((change) =>
        change.table === 'release' && change.action === 'update' ? [change.object] : [],
      )[0];
      for (const { table, action, object, previous } of changes) {
        if (
          table === 'service' &&
          previous !== undefined &&
          (author === 'control' || object.specVersion !== previous.specVersion)
        )
          checkChange(release, object, previous, author === 'control' && release === undefined);
        if (table !== 'release') continue;
        if (action !== 'remove' && object.state !== previous?.state && object.state !== 'deploying')
          world.journal.count(`${object.kind} ${object.state}`);
        if (action !== 'remove' || object.state !== 'deployed' || object.kind === 'undo') continue;
        const kept = world.store.byKey('release', 'stack', object.stack);
        const successful = kept.filter(
          ({ state, kind }) => state === 'deployed' && kind !== 'undo',
        );
        if (kept.length > 0 && successful.length < world.rollbackTargets)
          fail(`failed releases have pushed release ${object.number} out of the history`);
      }
    },
  };
}
