import { h } from 'preact';
import { useState } from 'preact/hooks';
import { changePassword } from '../io/session.ts';
import { Dialog, field } from './dialog.ts';

/** The dialog in which the signed-in user changes their password. */
export function PasswordForm({ name, close }: Readonly<{ name: string; close: () => void }>) {
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const submit = async (event: Event) => {
    event.preventDefault();
    const given = new FormData(event.currentTarget as HTMLFormElement);
    const [current, wanted, confirmation] = ['current', 'wanted', 'again'].map((key) =>
      String(given.get(key) ?? ''),
    );
    if (wanted !== confirmation) return setProblem('The new passwords do not match.');
    setBusy(true);
    try {
      await changePassword(current ?? '', wanted ?? '');
      close();
    } catch (error) {
      setProblem(error instanceof Error ? error.message : String(error));
      setBusy(false);
    }
  };
  const secret = (name: string, autocomplete: string) =>
    h('input', { type: 'password', name, autocomplete, required: true });
  return h(
    Dialog,
    { label: 'Change your password', kind: 'confirm form', close },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, 'Change your password'),
      h('input', { type: 'text', value: name, autocomplete: 'username', hidden: true }),
      field('Current password', secret('current', 'current-password')),
      field('New password', secret('wanted', 'new-password')),
      field('Confirm password', secret('again', 'new-password')),
      h('p', null, 'Your other sessions will be signed out.'),
      problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: close }, 'Cancel'),
        h('button', { type: 'submit', class: 'main', disabled: isBusy }, 'Change'),
      ),
    ),
  );
}
