import { h } from 'preact';
import { useState } from 'preact/hooks';
import { targetKind } from '../../shared/backups/schedule-change.ts';
import type { BackupJson } from '../../shared/docker/api/backup.ts';
import { freeName, scheduleChange, scheduleValues } from '../backup-schedule.ts';
import { loadSchedule, saveSchedule } from '../io/backup-schedule.ts';
import { Dialog, field } from './dialog.ts';
import { checkField, Form, secretInput, useField } from './form.ts';
import { useLoaded } from './use-loaded.ts';

type Props = Readonly<{ close: () => void }>;

const TITLE = 'Schedule backups';

/** The form that sets the backup schedule, as `shoal backup schedule` does. */
export function ScheduleForm({ close }: Props) {
  const { value, problem } = useLoaded(loadSchedule);
  if (value !== undefined) return h(Fields, { ...value, close });
  if (problem === undefined) return null;
  return h(
    Dialog,
    { label: TITLE, kind: 'confirm', close },
    h('p', { class: 'problem', role: 'alert' }, `Cannot read the schedule: ${problem}`),
    h('div', { class: 'buttons' }, h('button', { onClick: close }, 'Close')),
  );
}

function Fields({
  backup,
  secrets,
  close,
}: Props & Readonly<{ backup: BackupJson; secrets: readonly string[] }>) {
  const before = scheduleValues(backup);
  const [schedule, target] = [useField(before.schedule), useField(before.target)];
  const [endpoint, region] = [useField(before.endpoint), useField(before.region)];
  const keep = useField(before.keep);
  const [allVolumes, setAllVolumes] = useState(before.allVolumes);
  // An empty name stands for a new secret, or for no credentials.
  const passphraseSecret = useField(before.passphraseSecret);
  const credentialsSecret = useField(before.credentialsSecret);
  const [passphrase, repetition] = [useField(), useField()];
  const [keyId, key] = [useField(), useField()];
  const kind = targetKind(target.value.trim());
  const hasNewPassphrase = passphraseSecret.value === '';
  const hasNewKey = kind === 's3' && credentialsSecret.value === '';

  const submit = async () => {
    if (hasNewPassphrase && passphrase.value !== repetition.value)
      throw new Error('The two passphrases differ.');
    const newSecrets = new Map<string, string>();
    const added = (name: string, text: string) => {
      const free = freeName(name, secrets);
      newSecrets.set(free, text);
      return free;
    };
    const values = {
      schedule: schedule.value,
      target: target.value,
      endpoint: endpoint.value,
      region: region.value,
      keep: keep.value,
      allVolumes,
      passphraseSecret: passphraseSecret.value || added('backup-key', passphrase.value),
      credentialsSecret: hasNewKey
        ? added('backup-credentials', `${keyId.value.trim()}:${key.value.trim()}`)
        : credentialsSecret.value,
    };
    await saveSchedule(scheduleChange(backup, values), newSecrets);
  };
  const secretChoice = (binding: object, without: string) =>
    h(
      'select',
      binding,
      h('option', { value: '' }, without),
      secrets.map((name) => h('option', { key: name, value: name }, `Secret ${name}`)),
    );
  const isScheduled = backup.Target !== '';
  const warnings = [
    isScheduled &&
      passphraseSecret.value !== before.passphraseSecret &&
      'The existing backups still need the previous passphrase.',
    before.allVolumes && !allVolumes && 'Volumes that are not selected otherwise get no backups.',
    isScheduled &&
      keep.value !== '' &&
      Number(keep.value) < (backup.KeepCount || Number.POSITIVE_INFINITY) &&
      `Later runs keep the newest ${keep.value} backups, and delete the others.`,
  ].filter((text) => text !== false);
  return h(
    Form,
    { title: TITLE, button: 'Save', warnings, submit, close },
    field(
      'Destination',
      h('input', {
        ...target,
        required: true,
        placeholder: 's3://BUCKET/PREFIX, restic:REPOSITORY or /mnt/backups',
      }),
    ),
    kind === 's3' && [
      field(
        'Endpoint',
        h('input', { ...endpoint, required: true, placeholder: 'https://s3.example.com' }),
      ),
      field('Region', h('input', { ...region, placeholder: 'us-east-1' })),
    ],
    kind !== 'directory' &&
      field(
        'Credentials',
        secretChoice(credentialsSecret, kind === 's3' ? 'A new access key' : 'None'),
      ),
    hasNewKey && [
      field('Key ID', h('input', { ...keyId, required: true, autocomplete: 'off' })),
      field('Secret key', secretInput(key, true)),
    ],
    field('Encryption', secretChoice(passphraseSecret, 'A new passphrase')),
    hasNewPassphrase && [
      field('Passphrase', secretInput(passphrase, true)),
      field('Repeat it', secretInput(repetition, true)),
    ],
    field('Schedule', h('input', { ...schedule, required: true, placeholder: '0 3 * * *' })),
    field(
      'Backups to keep',
      h('input', { ...keep, type: 'number', min: 1, placeholder: 'no limit' }),
    ),
    checkField(
      'Back up all volumes that hold data (host paths are not backed up)',
      allVolumes,
      setAllVolumes,
    ),
    hasNewPassphrase &&
      h(
        'p',
        { class: 'hint' },
        'Keep a copy of the passphrase outside the cluster. You cannot view it again, and no backup can be restored without it.',
      ),
    h(
      'p',
      { class: 'quiet' },
      `${REQUIREMENTS[kind]}To test the settings, use “Back up now” afterwards.`,
    ),
  );
}

const REQUIREMENTS = {
  directory: 'A directory must exist on every manager. ',
  restic: 'restic must be installed on every manager. ',
  s3: '',
} as const;
