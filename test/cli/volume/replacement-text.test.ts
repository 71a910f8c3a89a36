import test from 'ava';
import {
  replacementLines,
  revertCommand,
  revertedContents,
} from '../../../cli/volume/replacement-text.ts';
import type { VolumeReplacementJson } from '../../../shared/docker/api/volume-replacement.ts';

const onNode = (NodeName: string) =>
  ({
    Phase: 'done',
    Volumes: [
      {
        Volume: 'v',
        NodeID: `id-${NodeName}`,
        NodeName,
        PreviousNodeName: '',
        SetAside: `old-${NodeName}`,
      },
    ],
  }) as unknown as VolumeReplacementJson;

test('each copy of a volume can be reverted on its own', (t) => {
  t.is(revertCommand([{ Volume: 'v', Node: 'h1' }]), 'shoal volume revert v --node h1');
  t.is(
    revertCommand([
      { Volume: 'v', Node: 'h1' },
      { Volume: 'v', Node: 'h2' },
    ]),
    'shoal volume revert v',
  );
  const all = ['h1', 'h2'].map(onNode);
  t.deepEqual(revertedContents(all, ['v'], 'h1'), [
    { Volume: 'v', Node: 'id-h1', FromVolume: 'old-h1' },
  ]);
  t.like(revertedContents(all, ['v'], undefined), [{ Node: 'id-h2' }]);
  t.is(
    replacementLines(onNode('h1'), [{ Volume: 'v', Node: 'id-h1' }], () => 'is empty').at(-1),
    'To undo this, run "shoal volume revert v --node h1".',
  );
});

test('content that was set aside long ago is reverted by its own name', (t) => {
  t.throws(() => revertedContents([], ['v'], undefined), { message: /name of a set-aside copy/ });
  const FromVolume = 'v-outdated-20260105-030000';
  t.like(revertedContents([], [FromVolume], undefined), [{ Volume: 'v', FromVolume }]);
});
