import type { Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { other } from '../../../shared/reasons/codes.ts';
import { type Filter, type NodeInfo, unmet } from './filter.ts';
import type { VolumeLedger } from './volume-ledger.ts';

/** Passes the nodes on which every cluster mount of the task has a volume. */
export function volumeFilter(task: Task, ledger: VolumeLedger): Filter {
  let known = { version: ledger.version, options: ledger.optionsOf(task) };
  const options = () => {
    if (known.version !== ledger.version) {
      known = { version: ledger.version, options: ledger.optionsOf(task) };
    }
    return known.options;
  };
  const refusalOn = ({ node }: NodeInfo) => {
    const chosen = ledger.choose(task, options(), node);
    return typeof chosen === 'string' ? chosen : undefined;
  };
  return {
    key: 'volumes',
    isStatic: false,
    isVolatile: true,
    changes: false,
    passes: (seen) => refusalOn(seen) === undefined,
    explain: (count) => {
      const found = options();
      return typeof found === 'string' ? other(found) : unmet('volume-mounts')(count);
    },
    detail: (seen) => other(refusalOn(seen) ?? ''),
    // The ledger records the placement. The hook only makes the planner evaluate its other candidates again.
    placed: () => undefined,
  };
}
