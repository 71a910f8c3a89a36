import { Fragment, h } from 'preact';
import { useState } from 'preact/hooks';
import type { Caller } from '../../shared/access/caller.ts';
import { denialReason } from '../../shared/access/can.ts';
import { base64Of, labelsOf } from '../form-values.ts';
import { post } from '../io/api.ts';
import { field } from './dialog.ts';
import { Form, useField } from './form.ts';
import { ActionButton } from './parts.ts';

/** The managers enforce the limit of a secret, which is lower. This one keeps the page from reading a huge file. */
const MAX_FILE_BYTES = 2 ** 20;

/** The button that creates a secret, and its form. */
export function NewSecret({ caller }: Readonly<{ caller: Caller }>) {
  const [isOpen, setOpen] = useState(false);
  // The scope depends on the name and the labels, so only the role can disable the button.
  const anySecret = { kind: 'secret', name: '', labels: {} } as const;
  const deniedReason = denialReason({ ...caller, scope: [] }, 'change', anySecret);
  return h(
    Fragment,
    null,
    h(ActionButton, { label: 'New secret', deniedReason, onClick: () => setOpen(true) }),
    isOpen && h(SecretForm, { caller, close: () => setOpen(false) }),
  );
}

function SecretForm({ caller, close }: Readonly<{ caller: Caller; close: () => void }>) {
  const [limit] = caller.scope;
  const name = useField(limit?.prefixes[0]);
  const labels = useField(limit?.prefixes.length === 0 ? limit.labels[0] : '');
  const text = useField();
  const [file, setFile] = useState<File>();
  const submit = async () => {
    if (file !== undefined && file.size > MAX_FILE_BYTES) {
      throw new Error(`${file.name} is too large for a secret.`);
    }
    const bytes = new Uint8Array(await (file ?? new Blob([text.value])).arrayBuffer());
    const spec = { Name: name.value, Labels: labelsOf(labels.value), Data: base64Of(bytes) };
    await post('secrets/create', spec);
  };
  return h(
    Form,
    { title: 'Create a secret', button: 'Create', submit, close },
    field('Name', h('input', { ...name, required: true, placeholder: 'db_password' })),
    field(
      'Value',
      h('textarea', {
        ...text,
        rows: 4,
        required: true,
        disabled: file !== undefined,
        // Browsers can store a field's text, send it to a spelling service or change it.
        autocomplete: 'off',
        autocapitalize: 'off',
        spellcheck: false,
      }),
    ),
    field(
      'Or a file',
      h('input', {
        type: 'file',
        onChange: (event: Event) => setFile((event.currentTarget as HTMLInputElement).files?.[0]),
      }),
    ),
    field('Labels', h('textarea', { ...labels, rows: 2, placeholder: 'key=value, one per line' })),
    file === undefined &&
      /^\s|\s$/.test(text.value) &&
      h(
        'p',
        { class: 'hint' },
        'The value starts or ends with a space or line break, which is kept.',
      ),
    h('p', { class: 'quiet' }, 'You cannot view the value again.'),
  );
}
