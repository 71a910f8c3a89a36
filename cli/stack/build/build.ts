// Step 2 of a deployment builds the images of the services with `build:`.

import type { FileJson } from '../../../shared/docker/api/swarm.ts';
import { ROTATED_LABEL } from '../../../shared/labels/names.ts';
import { isAnonymousVolumeName } from '../../../shared/model/volume/derived-volumes.ts';
import { refusalsIn } from '../../../shared/project/compose/check.ts';
import { ofClass } from '../../../shared/project/plan/findings.ts';
import { specTransition } from '../../../shared/project/plan/json-facts.ts';
import { mayBeDestructive } from '../../../shared/project/plan/plan.ts';
import { EarlySearches } from '../../../shared/project/preview/early-searches.ts';
import { originalName } from '../../../shared/project/resolve/file-version.ts';
import { type BuildLog, withBuildLog } from '../../build/io/build-log.ts';
import { serviceBuilder } from '../../build/io/service-builder.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { reviewPlan } from '../ask/review.ts';
import type { LoadedStack } from '../load/load.ts';
import type { DeployOptions } from '../options.ts';
import { type StackChange, stackChange } from '../plan/change.ts';
import { checkChange, copyTrial } from '../plan/check.ts';
import { builtImages } from './images.ts';
import { BuildReuse } from './io/build-reuse.ts';

export async function build(
  engine: Engine,
  loaded: LoadedStack,
  options: DeployOptions,
): Promise<LoadedStack> {
  const { buildPlace, consent, signal, reporting, unattended } = options;
  const refusals = loaded.builds.length > 0 ? refusalsIn(loaded.project.notes) : [];
  if (refusals.length > 0) throw new Error([...refusals, 'Nothing was changed.'].join('\n'));
  const canRefuse = !consent['allow-destructive'] && unattended === undefined;
  if (canRefuse && loaded.builds.length > 0 && (await isRisky(engine, loaded)))
    await refuseBeforeBuild(engine, await stackChange(engine, loaded), options);
  await unattended?.beforeBuilds(loaded);
  const plain = serviceBuilder(engine, buildPlace, { isDisposable: true });
  const reuse = unattended?.reuse ?? new BuildReuse(loaded.branch?.Images ?? {});
  const own = unattended?.builder(plain, loaded) ?? plain;
  const builder =
    buildPlace === 'cluster' ? reuse.around(own, loaded, unattended !== undefined) : own;
  const isVerbose = reporting.isVerbose || unattended !== undefined;
  const earlySearches = new EarlySearches(engine);
  const images = await builtImages(builder, loaded.builds, buildPlace, (names, run) => {
    const search = () => earlySearches.start(deployedAmong(loaded, names));
    const withSearches = (log: BuildLog) => run(onChangedContext(log, search));
    return withBuildLog(names.join(', '), withSearches, { signal, isVerbose });
  });
  return { ...(await loaded.withImages(images)), earlySearches, buildLabels: reuse.labels };
}

/** Calls `listener` when the steps of a build begin, if its context has changed. It then usually gives a new image. */
function onChangedContext(log: BuildLog, listener: () => void): BuildLog {
  let isDue = false;
  return {
    uploaded(bytes) {
      log.uploaded(bytes);
      isDue = bytes > 0;
    },
    write(text) {
      log.write(text);
      if (isDue) listener();
      isDue = false;
    },
  };
}

function deployedAmong({ stack, specs }: LoadedStack, services: readonly string[]): string[] {
  const names = services.map((service) => `${stack}_${service}`);
  return specs.map(({ Name }) => Name).filter((name) => names.includes(name));
}

/** Reports whether the plan of a deployment can be destructive. Unlike the plan, this check hashes no secret. */
async function isRisky(engine: Engine, { specs: live, wanted }: LoadedStack): Promise<boolean> {
  const { services, files } = wanted;
  if (live.length === 0) return false;
  if (mayBeDestructive(specTransition(live, services))) return true;
  const names = files.flatMap(({ kind, name }) => (kind === 'secret' ? name : []));
  if (names.length === 0) return false;
  const rotated = await engine.get<FileJson[]>('/secrets', { label: [ROTATED_LABEL] });
  return rotated.some((secret) => names.includes(originalName(secret)));
}

/**
 * Throws if a change is destructive, whatever its builds produce. The volumes of an image that is yet to be built are
 * unknown, so they do not count.
 */
async function refuseBeforeBuild(
  engine: Engine,
  preview: StackChange,
  options: DeployOptions,
): Promise<void> {
  const { stack, builds, planInput } = preview;
  const isBuilt = (service: string) => builds.some((one) => `${stack}_${one.service}` === service);
  const findings = (await checkChange(engine, preview, options)).findings.filter(
    (one) =>
      (one.code !== 'data-replaced' && one.code !== 'data-deleted') ||
      !(isBuilt(one.service) && isAnonymousVolumeName(one.to.name)),
  );
  const review = { stack, files: planInput.files, findings, isBrief: !options.reporting.isVerbose };
  if (ofClass(findings, 'destructive').length > 0)
    await reviewPlan(engine, review, {}, copyTrial(engine, preview, options));
}
