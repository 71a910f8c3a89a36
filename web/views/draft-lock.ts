import { h } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import { messageOf, refresh, watchValue } from '../io/feeds.ts';
import { fetchSession, signIn } from '../io/session.ts';
import { confirmLeaving, holdDraft, releaseDraft } from '../io/unsaved.ts';
import { Dialog, field } from './dialog.ts';

/** Protects a user's unsaved draft. Reports whether it must be hidden, because that user is no longer signed in. */
export function useDraftLock(user: string, isUnsaved: boolean): boolean {
  const [isLocked, setLocked] = useState(false);
  useLayoutEffect(() => {
    if (!isUnsaved) return;
    holdDraft(() => setLocked(true));
    return releaseDraft;
  }, [isUnsaved]);
  useEffect(() => {
    const stop = new AbortController();
    // Another tab can replace the session.
    watchValue(fetchSession, ({ caller }) => setLocked(caller.name !== user), stop.signal);
    return () => stop.abort();
  }, [user]);
  useEffect(() => {
    if (isLocked && !isUnsaved) location.reload();
  }, [isLocked, isUnsaved]);
  return isLocked;
}

/** Covers the page until the author of a draft has signed in again. */
export function DraftLock({ user }: Readonly<{ user: string }>) {
  const [problem, setProblem] = useState('');
  const submit = (event: Event) => {
    event.preventDefault();
    const password = String(new FormData(event.currentTarget as HTMLFormElement).get('password'));
    signIn(user, password).then(refresh, (error: unknown) => setProblem(messageOf(error)));
  };
  const close = () => location.reload();
  return h(
    Dialog,
    { label: 'Sign in again', kind: 'confirm form lock', close, canClose: confirmLeaving },
    h(
      'form',
      { onSubmit: submit },
      h('h2', null, 'Your session has ended'),
      h('p', null, `Sign in as ${user} to continue with your draft.`),
      field('Name', h('input', { value: user, autocomplete: 'username', readOnly: true })),
      field(
        'Password',
        h('input', {
          type: 'password',
          name: 'password',
          autocomplete: 'current-password',
          required: true,
          autofocus: true,
        }),
      ),
      h(
        'p',
        null,
        'For single sign-on or a link, ',
        h('a', { href: './', target: '_blank' }, 'sign in in another tab'),
        ' and return here.',
      ),
      problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
      h(
        'div',
        { class: 'buttons' },
        h(
          'button',
          { type: 'button', onClick: () => confirmLeaving() && close() },
          'Discard the draft',
        ),
        h('button', { type: 'submit', class: 'main' }, 'Sign in'),
      ),
    ),
  );
}
