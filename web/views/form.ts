import { type ComponentChildren, h } from 'preact';
import { useState } from 'preact/hooks';
import { messageOf, refresh } from '../io/feeds.ts';
import { Dialog, Warnings } from './dialog.ts';

type Props = Readonly<{
  title: string;
  button: string;
  /** The risks of submitting the current values. They turn the button red. */
  warnings?: readonly string[];
  /** The dialog closes if `submit` succeeds. Otherwise it keeps its values and shows the error. */
  submit: () => Promise<void>;
  close: () => void;
  children?: ComponentChildren;
}>;

/** A dialog with fields and one button that submits them. */
export function Form({ title, button, warnings = [], submit, close, children }: Props) {
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const onSubmit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await submit();
      refresh();
      close();
    } catch (error) {
      setProblem(messageOf(error));
      setBusy(false);
    }
  };
  const style = warnings.length > 0 ? 'main danger' : 'main';
  return h(
    Dialog,
    { label: title, kind: 'confirm form', close },
    h(
      'form',
      { onSubmit },
      h('h2', null, title),
      children,
      h(Warnings, { warnings }),
      problem !== '' && h('p', { class: 'problem', role: 'alert' }, problem),
      h(
        'div',
        { class: 'buttons' },
        h('button', { type: 'button', onClick: close }, 'Cancel'),
        h('button', { type: 'submit', class: style, disabled: isBusy }, button),
      ),
    ),
  );
}

type Binding = Readonly<{ value: string; onInput: (event: Event) => void }>;

/** Holds the text of an input, a text area or a select element. The result is the element's props. */
export function useField(initial = ''): Binding {
  const [value, setValue] = useState(initial);
  return { value, onInput: (event) => setValue((event.currentTarget as HTMLInputElement).value) };
}
