// The states of a copy. Every change of a state goes through this table.
import { CopyState } from '../../../../shared/gen/shoal/v1/objects.ts';

export type CopyEvent =
  /** Tasks continue with another copy, which does not have this one's data. */
  | 'leave'
  /** The data was copied to another node. */
  | 'move'
  /** An operator has chosen another copy, or none. */
  | 'abandon'
  /** No task has written to the copy, or it holds only temporary files. */
  | 'holds-nothing'
  /** The copy has data, or its node is lost and has not reported otherwise. */
  | 'holds-data'
  /** The node has marked or discarded the copy, or has left the cluster. */
  | 'cleaned'
  /** Tasks use the volume of this node again. */
  | 'return';

/** `removed` deletes the record, and never the data. */
type Next = CopyState | 'removed';

const { CURRENT, UNCHECKED, LEFT, OUTDATED, STAGED, ABANDONED } = CopyState;

const TRANSITIONS: Readonly<Record<CopyState, Partial<Record<CopyEvent, Next>>>> = {
  [CURRENT]: { leave: UNCHECKED, move: OUTDATED, abandon: ABANDONED, 'holds-nothing': 'removed' },
  [UNCHECKED]: {
    'holds-data': LEFT,
    'holds-nothing': 'removed',
    abandon: ABANDONED,
    return: CURRENT,
  },
  [LEFT]: { 'holds-nothing': 'removed', abandon: ABANDONED, return: CURRENT },
  [OUTDATED]: { cleaned: 'removed', return: CURRENT },
  [STAGED]: { cleaned: 'removed' },
  [ABANDONED]: {},
};

/** Returns the state of a copy after an event. An event that the table does not list changes nothing. */
export function stateAfter(state: CopyState, event: CopyEvent): Next {
  return TRANSITIONS[state][event] ?? state;
}
