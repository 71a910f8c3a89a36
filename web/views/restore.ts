import { h } from 'preact';
import type {
  StoredBackupJson,
  VolumeReplacementJson,
} from '../../shared/docker/api/volume-replacement.ts';
import type { Action } from '../actions.ts';
import { ownBackups, type Restorable, replacementNotice } from '../backups.ts';
import { restoreVolume } from '../io/actions.ts';
import { getSlow } from '../io/api.ts';
import { Dialog } from './dialog.ts';
import { ActionButton, ageText } from './parts.ts';
import { useLoaded } from './use-loaded.ts';
import { usePolled } from './use-polled.ts';

const MAX_ROWS = 100;

type Props = Readonly<{
  target: Restorable;
  confirm: (action: Action) => void;
  onStarted: (id: string) => void;
  close: () => void;
}>;

/** Lists the backups of a volume, each with a button that restores it in place. */
export function RestoreDialog({ target, confirm, onStarted, close }: Props) {
  const { value: backups, problem } = useLoaded(() =>
    getSlow<StoredBackupJson[]>(
      `cluster/backups?volume=${encodeURIComponent(target.volume)}`,
      new AbortController().signal,
    ).then((stored) => ownBackups(target, stored)),
  );
  const title = `Backups of ${target.volume} on ${target.nodeName}`;
  const more = (backups?.length ?? 0) - MAX_ROWS;
  const draw = (backup: StoredBackupJson) =>
    h(
      'li',
      { key: backup.Name },
      h(
        'span',
        { class: 'two' },
        h('span', { title: backup.Name }, `${ageText(Date.parse(backup.Time))} ago`),
        h('span', { class: 'quiet' }, `${backup.Time.replace('.000', '')} · ${backup.Node}`),
      ),
      h(ActionButton, {
        label: 'Restore…',
        onClick: () => {
          close();
          confirm(restoreVolume(target, backup, onStarted));
        },
      }),
    );
  return h(
    Dialog,
    { label: title, kind: 'confirm', close },
    h('h2', null, title),
    problem && h('p', { class: 'problem', role: 'alert' }, problem),
    !problem && !backups?.length && h('p', { class: 'quiet' }, backups ? 'None.' : 'Loading…'),
    h('ul', { class: 'stored-backups' }, backups?.slice(0, MAX_ROWS).map(draw)),
    more > 0 && h('p', { class: 'quiet' }, `And ${more} older ones. Run "shoal backup ls".`),
    h('div', { class: 'buttons' }, h('button', { type: 'button', onClick: close }, 'Close')),
  );
}

/** Shows the progress and the result of a restore. */
export function RestoreNotice({ id }: Readonly<{ id: string }>) {
  const { last } = usePolled<VolumeReplacementJson[]>('cluster/volume-replacements');
  const found = last?.find(({ ID }) => ID === id);
  if (found === undefined) return null;
  const { isFailure, text } = replacementNotice(found);
  return h(
    'p',
    { class: isFailure ? 'problem' : 'problem notice', role: isFailure ? 'alert' : 'status' },
    text,
  );
}
