import type { Regrouping } from '../../types.ts';
import { expandCopies } from './expand.ts';
import { foldCopies } from './fold.ts';
import { hasRecords } from './mounted-data.ts';
import { type SlotUse, slotUses } from './slot-uses.ts';

/**
 * Gives each copy of a local volume or host path one record, and binds each slot to the copy that it uses. A group has the
 * records of one name.
 */
export const VOLUME_COPIES: Regrouping<'location', SlotUse> = {
  table: 'location',
  groupOf: ({ volume, identity, deletion }) => identity?.name ?? deletion?.volume ?? volume,
  isUser: hasRecords,
  usesOf: slotUses,
  expand: expandCopies,
  fold: foldCopies,
};
