import { h } from 'preact';
import { changePassword } from '../io/session.ts';
import { field } from './dialog.ts';
import { Form, useField } from './form.ts';

/** The dialog in which the signed-in user changes their password. */
export function PasswordForm({ name, close }: Readonly<{ name: string; close: () => void }>) {
  const [current, wanted, confirmation] = [useField(), useField(), useField()];
  const submit = async () => {
    if (wanted.value !== confirmation.value) throw new Error('The new passwords do not match.');
    await changePassword(current.value, wanted.value);
  };
  const secret = (binding: object, autocomplete: string) =>
    h('input', { ...binding, type: 'password', autocomplete, required: true });
  return h(
    Form,
    { title: 'Change your password', button: 'Change', submit, close },
    h('input', { type: 'text', value: name, autocomplete: 'username', hidden: true }),
    field('Current password', secret(current, 'current-password')),
    field('New password', secret(wanted, 'new-password')),
    field('Confirm password', secret(confirmation, 'new-password')),
    h('p', null, 'Your other sessions will be signed out.'),
  );
}
