import { h } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { type Source, textOf } from '../../shared/project/edit/source.ts';
import { withoutOverrides } from '../../shared/project/edit/variables.ts';
import { decodeText } from '../../shared/text/decode.ts';
import { messageOf } from '../io/feeds.ts';

type Props = Readonly<{
  draft: Source;
  /** The name of the visible file. */
  shown: string;
  /** The files that do not exist yet, but have a tab. Undefined if there can be only one file. */
  offered: readonly string[] | undefined;
  isReadOnly: boolean;
  show: (name: string) => void;
  change: (draft: Source) => void;
  /** Replaces the files with one that is generated from the running services, if that is possible. */
  generate: (() => void) | undefined;
}>;

/** Returns the source with the text of a file replaced. A new file counts as secret until it is read as a Compose file. */
export function withText(source: Source, name: string, text: string): Source {
  const part = Object.hasOwn(source.Files, name) ? 'Files' : 'EnvFiles';
  const edited = { ...source, [part]: { ...source[part], [name]: text } };
  return withoutOverrides(edited, source, edited);
}

function withoutFile(source: Source, name: string): Source {
  const { [name]: _file, ...Files } = source.Files;
  const { [name]: _envFile, ...EnvFiles } = source.EnvFiles;
  return { ...source, Files, EnvFiles };
}

/** The text of one file of a draft, with a tab for each of its files. */
export function EditorFiles({ draft, shown, offered, isReadOnly, show, change, generate }: Props) {
  const { Roots, Files, EnvFiles } = draft;
  const names = new Set([
    ...Roots,
    ...Object.keys(Files).sort(),
    ...Object.keys(EnvFiles).sort(),
    ...(offered ?? []),
    shown,
  ]);
  const text = textOf(draft, shown);
  const remove = () => {
    if (text === '' || confirm(`Remove ${shown}?`)) change(withoutFile(draft, shown));
  };
  const tab = (name: string) =>
    h(
      'button',
      { key: name, type: 'button', 'aria-pressed': name === shown, onClick: () => show(name) },
      textOf(draft, name) === undefined ? `Add ${name}` : name,
    );
  return h(
    'div',
    { class: 'files' },
    offered &&
      h(
        'nav',
        { class: 'tabs', 'aria-label': 'Files' },
        [...names].map(tab),
        generate &&
          Roots.includes(shown) &&
          h(
            'button',
            { type: 'button', class: 'last', disabled: isReadOnly, onClick: generate },
            'Use the running services',
          ),
        text !== undefined &&
          !Roots.includes(shown) &&
          h(
            'button',
            { type: 'button', class: 'last', disabled: isReadOnly, onClick: remove },
            'Remove file',
          ),
      ),
    h(NumberedText, {
      // Each file has its own undo history.
      key: shown,
      label: shown === Roots[0] ? 'Compose file' : shown,
      placeholder: `Paste the content of ${shown}`,
      text: text ?? '',
      isReadOnly,
      change: (edited) => change(withText(draft, shown, edited)),
    }),
  );
}

type TextProps = Readonly<{
  label: string;
  placeholder: string;
  text: string;
  isReadOnly: boolean;
  change: (text: string) => void;
}>;

/** A text area with line numbers. Its lines do not wrap, so each number stays beside its line. */
function NumberedText({ label, placeholder, text, isReadOnly, change }: TextProps) {
  const [scrollTop, setScrollTop] = useState(0);
  const numbers = text.split(/\r\n?|\n/).map((_, index) => index + 1);
  const width = `${String(numbers.length).length + 2}ch`;
  return h(
    'div',
    { class: 'numbered' },
    h(
      'div',
      { class: 'line-numbers', 'aria-hidden': 'true', style: { width } },
      h('div', { class: 'numbers', style: { translate: `0 ${-scrollTop}px` } }, numbers.join('\n')),
    ),
    h('textarea', {
      class: 'source',
      'aria-label': label,
      spellcheck: false,
      autocomplete: 'off',
      readOnly: isReadOnly,
      placeholder,
      value: text,
      onInput: (event: Event) => change((event.currentTarget as HTMLTextAreaElement).value),
      onScroll: (event: Event) => setScrollTop((event.currentTarget as HTMLElement).scrollTop),
    }),
  );
}

/** A button that loads a local file. */
export function FileButton({
  take,
  fail,
}: Readonly<{ take: (text: string) => void; fail: (problem: string) => void }>) {
  const input = useRef<HTMLInputElement>(null);
  const onChange = async () => {
    const file = input.current?.files?.[0];
    if (file === undefined) return;
    try {
      take(decodeText(new Uint8Array(await file.arrayBuffer())));
      fail('');
    } catch (error) {
      fail(`${file.name}: ${messageOf(error)}`);
    }
    // Otherwise the browser reports no change if the user chooses the same file again.
    if (input.current) input.current.value = '';
  };
  return [
    h('input', { ref: input, type: 'file', hidden: true, onChange }),
    h('button', { type: 'button', onClick: () => input.current?.click() }, 'Open a file…'),
  ];
}
