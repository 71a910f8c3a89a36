import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { messageOf } from '../io/feeds.ts';
import { applyPlan, loadOriginal, type Original, planTree } from '../io/service-edit.ts';
import { EMPTY_FORM, fileOfForm, type ServiceForm } from '../new-service.ts';
import { Dialog, field } from './dialog.ts';

const LOCAL = new Set(['bridge', 'none', 'ingress', 'docker_gwbridge']);

/** A form that creates a single service. Settings that the form lacks require a Compose file. */
export function NewService({ close }: Readonly<{ close: () => void }>) {
  const [form, setForm] = useState<ServiceForm>(EMPTY_FORM);
  const [original, setOriginal] = useState<Original>({
    text: '',
    networks: new Set(),
  });
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  useEffect(() => {
    loadOriginal('').then(setOriginal, (error: unknown) => setProblem(messageOf(error)));
  }, []);
  const submit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await applyPlan(await planTree(original, fileOfForm(form)), () => undefined);
      close();
    } catch (error) {
      // Strip the Compose line number and path from the message, because the form has neither.
      setProblem(
        messageOf(error).replace(/^line 1: services\.[^: ]*\.(?=[a-z_]+(\[\d+\])?[: ])/, ''),
      );
      setBusy(false);
    }
  };
  const set = (change: Partial<ServiceForm>) => setForm({ ...form, ...change });
  type TextField = {
    [K in keyof ServiceForm]: ServiceForm[K] extends string ? K : never;
  }[keyof ServiceForm];
  const input = (name: TextField, options: object = {}) =>
    h('input', {
      value: form[name],
      onInput: (event: Event) => set({ [name]: (event.currentTarget as HTMLInputElement).value }),
      ...options,
    });
  const networks = [...original.networks].filter((name) => !LOCAL.has(name)).sort();
  return h(
    Dialog,
    { label: 'Create a service', kind: 'confirm form', close },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, 'Create a service'),
      field('Name', input('name', { required: true, placeholder: 'web' })),
      field('Image', input('image', { required: true, placeholder: 'nginx:1' })),
      field(
        'Tasks',
        h(
          'span',
          { class: 'pair' },
          input('replicas', { type: 'number', min: 0, disabled: form.isGlobal }),
          h(
            'label',
            { class: 'check' },
            h('input', {
              type: 'checkbox',
              checked: form.isGlobal,
              onChange: (event: Event) =>
                set({ isGlobal: (event.currentTarget as HTMLInputElement).checked }),
            }),
            'one per node (global)',
          ),
        ),
      ),
      field('Ports', input('ports', { placeholder: '8080:80, 53:53/udp' })),
      field('Command', input('command', { placeholder: 'image default' })),
      field(
        'Environment',
        h('textarea', {
          rows: 3,
          spellcheck: false,
          placeholder: 'KEY=value, one per line',
          value: form.environment,
          onInput: (event: Event) =>
            set({ environment: (event.currentTarget as HTMLTextAreaElement).value }),
        }),
      ),
      field(
        'Network',
        h(
          'select',
          {
            value: form.network,
            onChange: (event: Event) =>
              set({ network: (event.currentTarget as HTMLSelectElement).value }),
          },
          h('option', { value: '' }, 'none'),
          networks.map((name) => h('option', { key: name, value: name }, name)),
        ),
      ),
      field(
        'Limits',
        h(
          'span',
          { class: 'pair' },
          input('memory', { placeholder: 'memory: 512m', 'aria-label': 'Memory' }),
          input('cpus', { placeholder: 'CPUs: 0.5', 'aria-label': 'CPUs' }),
        ),
      ),
      field('Placement', input('constraints', { placeholder: 'node.labels.zone==a' })),
      problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: close }, 'Cancel'),
        h('button', { type: 'submit', class: 'main', disabled: isBusy }, 'Create'),
      ),
    ),
  );
}
