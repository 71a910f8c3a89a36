// The production code under test. A planted bug loads an edited copy of it.

export { Members } from '../../../manager/nodes/members/members.ts';
export { runMigration } from '../../../manager/operations/migration/runner.ts';
export { Store } from '../../../manager/store/store.ts';
export { StoreWriter } from '../../../manager/store/writer.ts';
