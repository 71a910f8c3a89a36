// Decides how a task competes for memory and CPU on a full node.

import { NANO_CPUS_PER_CPU } from '../../../shared/docker/units.ts';
import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { CSI_ID_LABEL } from '../../../shared/labels/names.ts';
import { databaseOf } from '../../../shared/model/service/database-of.ts';
import { isOneOff } from '../../../shared/model/service/one-off.ts';
import { isPreStart } from '../../../shared/model/service/pre-start.ts';
import {
  CPU_SHARES,
  cpuSharesOf,
  hasAutomaticOomScore,
} from '../../../shared/model/service/priority-labels.ts';
import { isPersistentMount } from '../../../shared/model/volume/classify.ts';
import type { ContainerPriority } from '../../containers/runtime/types.ts';

/**
 * The kernel kills the process with the highest sum of its score and its share of the memory in thousandths. Builds have
 * 1000, and the daemons have -500. No task gets a negative score, because that needs CAP_SYS_RESOURCE.
 */
const SCORES = { withoutData: 700, withData: 350, withReservedData: 50, database: 0 };

/** Returns the OOM score and the CPU weight of a task on a node with `nodeBytes` of memory for containers. */
export function priorityOf(task: Task, nodeBytes: number): ContainerPriority {
  return { oomScoreAdj: oomScoreOf(task, nodeBytes), cpuWeight: cpuWeightOf(task) };
}

function oomScoreOf(task: Task, nodeBytes: number): number {
  const { spec, serviceLabels } = task;
  const { oomScoreAdj = 0, mounts = [] } = spec?.container ?? {};
  if (oomScoreAdj !== 0 || !hasAutomaticOomScore(serviceLabels)) return oomScoreAdj;
  // A job with the image of a database is a client, such as a dump. A CSI driver serves the volumes of databases.
  const isServer = task.jobIteration === undefined && !isPreStart(task) && !isOneOff(task);
  const isDatabase = spec?.container !== undefined && databaseOf(spec.container) !== undefined;
  if ((isServer && isDatabase) || CSI_ID_LABEL in serviceLabels) return SCORES.database;
  if (!mounts.some((mount) => isPersistentMount(mount))) return SCORES.withoutData;
  // Reserved memory does not count against a task with data, as far as the order of the groups allows.
  const reservedBytes = spec?.resources?.reservations?.memoryBytes ?? 0;
  const reserved = nodeBytes > 0 ? Math.round((1000 * reservedBytes) / nodeBytes) : 0;
  return Math.max(SCORES.withReservedData, SCORES.withData - reserved);
}

/** A reservation adds to the default weight, so that a task never loses by reserving a fraction of a core. */
function cpuWeightOf({ spec, serviceLabels }: Task): number | undefined {
  const cores = (spec?.resources?.reservations?.nanoCpus ?? 0) / NANO_CPUS_PER_CPU;
  const reserved = Math.min(Math.round(CPU_SHARES.default * (1 + cores)), CPU_SHARES.max);
  return cpuSharesOf(serviceLabels) ?? (cores > 0 ? reserved : undefined);
}
