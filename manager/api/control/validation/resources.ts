import { MIB, NANO_CPUS_PER_CPU } from '../../../../shared/docker/units.ts';
import type { ResourceRequirements, Resources } from '../../../../shared/gen/shoal/v1/objects.ts';
import { invalid } from '../../../model/errors.ts';

// Swarm's minimum CPU and memory amounts. Below them, the kernel's quota rounds to zero and the container does not
// start.
const MIN_NANO_CPUS = 1_000_000;
const MIN_MEMORY_BYTES = 4 * MIB;

/** Validates limits and reservations. A value of 0 means that none is set. */
export function checkResources(requirements: ResourceRequirements | undefined): void {
  const { limits, reservations, swapBytes, memorySwappiness = 0 } = requirements ?? {};
  if (swapBytes !== undefined && !limits?.memoryBytes) {
    throw invalid('a swap limit requires a memory limit: set both');
  }
  if (swapBytes !== undefined && swapBytes < -1) {
    throw invalid(`invalid swap value ${swapBytes}: must be -1 (unlimited), 0 or more`);
  }
  if (memorySwappiness < 0 || memorySwappiness > 100) {
    throw invalid(`invalid memory swappiness ${memorySwappiness}: must be from 0 to 100`);
  }
  if (limits !== undefined) {
    checkAmounts(limits);
    if (limits.generic.length > 0) {
      throw invalid(
        'TaskSpec: resources.limits.generic: generic resources can only be reserved, not limited',
      );
    }
    if (limits.pids < -1) {
      throw invalid(
        `invalid pids limit ${limits.pids}: must be positive, or 0 or -1 for unlimited`,
      );
    }
  }
  if (reservations !== undefined) {
    checkAmounts(reservations);
    for (const { kind, value } of reservations.generic) {
      const isValid = value?.$case === 'discrete' ? value.value >= 0 : Boolean(value?.value);
      if (kind === '' || !isValid) {
        throw invalid(
          `invalid argument for resource ${JSON.stringify(kind)}: expected a count or a name, like gpu=2`,
        );
      }
    }
    if (reservations.pids !== 0) {
      throw invalid('TaskSpec: resources.reservations.pids: PIDs can be limited, but not reserved');
    }
  }
}

function checkAmounts({ nanoCpus, memoryBytes }: Resources): void {
  if (nanoCpus !== 0 && nanoCpus < MIN_NANO_CPUS) {
    throw invalid(`invalid cpu value ${nanoCpus / NANO_CPUS_PER_CPU}: Must be at least 0.001`);
  }
  if (memoryBytes !== 0 && memoryBytes < MIN_MEMORY_BYTES) {
    throw invalid(`invalid memory value ${memoryBytes}: Must be at least 4MiB`);
  }
}
