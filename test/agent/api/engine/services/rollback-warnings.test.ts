import test from 'ava';
import { rollbackWarnings } from '../../../../../agent/api/engine/services/rollback-warnings.ts';
import { serviceFixture } from '../../../../support/objects.ts';

const NEWER = 'key.2222222222';

function warningsOf(replaced: string, wanted: string, result: string, resultId = result): string {
  const specOf = (secretName: string, secretId = secretName) => ({
    task: { container: { secrets: [{ secretName, secretId }] } },
  });
  const before = serviceFixture({ spec: specOf(replaced), previousSpec: specOf(wanted) });
  return rollbackWarnings(before, serviceFixture({ spec: specOf(result, resultId) })).join('\n');
}

test('a rollback reports the version that it uses of each rotated secret', (t) => {
  t.regex(warningsOf(NEWER, 'key', NEWER), /^secret key .* uses the current version key\.2+\.$/);
  t.regex(warningsOf('other', 'key', 'key', 'new-id'), /uses the current version key\.$/);
  t.regex(warningsOf(NEWER, 'key', 'key'), /returns from key\.2+ to the version key,/);
  t.is(warningsOf('key', 'key', 'key'), '');
  t.is(warningsOf('other', 'key', 'key'), '');
});
