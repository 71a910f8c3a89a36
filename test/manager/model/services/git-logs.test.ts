import test from 'ava';
import { logActions } from '../../../../manager/model/services/git-logs.ts';
import { Store } from '../../../../manager/store/store.ts';
import type { ReadView } from '../../../../manager/store/types.ts';
import { GitCommit } from '../../../../shared/gen/shoal/v1/objects.ts';

test('logActions() writes nothing while a manager of an earlier format can be in the cluster', (t) => {
  const store = new Store();
  const commit = GitCommit.fromPartial({ hash: 'a', state: 'failed', log: ['error'] });
  const countIn = (format: number) => {
    const view = { format, get: store.get.bind(store), all: store.all.bind(store) } as ReadView;
    return logActions(view, 'shop', commit).length;
  };
  t.deepEqual([countIn(2), countIn(3)], [0, 1]);
});
