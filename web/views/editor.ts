import { h } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { noteText } from '../../shared/compose/check.ts';
import type { Step } from '../../shared/compose/plan.ts';
import { decodeText } from '../../shared/text/text.ts';
import { messageOf } from '../io/feeds.ts';
import { deploy, loadOriginal, type Original, type Plan, planText } from '../io/stacks.ts';
import { Dialog } from './dialog.ts';
import { Difference } from './difference.ts';
import { Icon } from './icons.ts';

type Props = Readonly<{
  stack: string;
  service: string;
  /** Existing stack names, which a new stack cannot use. */
  taken: ReadonlySet<string>;
  close: () => void;
  /** Replaces the editor with the history of a stack, where the new release shows its progress. */
  showReleases: (stack: string) => void;
}>;

const EXAMPLE = `services:
  web:
    image: nginx:1
    ports: ["8080:80"]
    deploy:
      replicas: 2
`;

/** Debounce delay between the last keystroke and parsing the file. */
const DEBOUNCE_MS = 250;

/** A Compose file editor with a preview of the changes. Nothing is applied until the user submits the form. */
export function Editor({ stack, service, taken, close, showReleases }: Props) {
  const isNew = stack === '' && service === '';
  const [name, setName] = useState(stack);
  const [original, setOriginal] = useState<Original>();
  const [text, setText] = useState(isNew ? EXAMPLE : '');
  const [problem, setProblem] = useState('');
  const [activeStep, setActiveStep] = useState<Step>();
  useEffect(() => {
    loadOriginal({ stack, service }).then(
      (found) => {
        setOriginal(found);
        if (!isNew) setText(found.text);
      },
      (error: unknown) => setProblem(messageOf(error)),
    );
  }, []);
  const debounced = useDebounced(text);
  const nameProblem = isNew ? stackNameError(name, taken) : '';
  const { plan, fault } = useMemo(
    () => tryPlan({ stack: name || 'stack', service }, original, debounced),
    [original, debounced, name],
  );
  const canApply =
    nameProblem === '' &&
    fault === '' &&
    debounced === text &&
    plan !== undefined &&
    plan.steps.length > 0;
  const submit = async (event: Event) => {
    event.preventDefault();
    if (!canApply || activeStep !== undefined) return;
    setProblem('');
    try {
      if (await deploy(name, plan, setActiveStep)) showReleases(name);
      else close();
    } catch (error) {
      setProblem(messageOf(error));
      // The deployment steps before the failure were applied, so reload the deployed state that the next diff is based
      // on.
      const now = await loadOriginal({ stack: name, service }).catch(() => original);
      setOriginal(now);
      setActiveStep(undefined);
    }
  };
  const title = isNew ? 'Deploy a stack' : `Edit ${stack || service}`;
  return h(
    Dialog,
    { label: title, kind: 'editor', close },
    h(
      'form',
      { onSubmit: submit },
      h(
        'header',
        null,
        h('h2', null, title),
        isNew &&
          h('input', {
            'aria-label': 'Stack name',
            placeholder: 'Stack name',
            value: name,
            onInput: (event: Event) =>
              setName((event.currentTarget as HTMLInputElement).value.trim()),
          }),
        h(FileButton, { take: setText, fail: setProblem }),
        h(
          'button',
          { type: 'button', class: 'close', 'aria-label': 'Close', onClick: close },
          h(Icon, { name: 'close' }),
        ),
      ),
      h('textarea', {
        'aria-label': 'Compose file',
        spellcheck: false,
        value: text,
        onInput: (event: Event) => setText((event.currentTarget as HTMLTextAreaElement).value),
      }),
      h(
        'div',
        { class: 'review', 'aria-live': 'polite' },
        h('h3', null, 'Changes'),
        [nameProblem, fault, problem]
          .filter((each) => each !== '')
          .map((each) => h('p', { key: each, class: 'problem', role: 'alert' }, each)),
        fault === '' && plan && h(Steps, { plan, doing: activeStep }),
        fault === '' &&
          plan &&
          !isNew &&
          plan.difference.length > 0 &&
          h(Difference, { lines: plan.difference }),
      ),
      h(
        'footer',
        null,
        h('button', { type: 'button', onClick: close }, 'Cancel'),
        h(
          'button',
          { type: 'submit', class: 'main', disabled: !canApply || activeStep !== undefined },
          activeStep === undefined
            ? isNew
              ? 'Deploy'
              : 'Apply'
            : `${VERBS[activeStep.kind].now} ${activeStep.name}…`,
        ),
      ),
    ),
  );
}

function useDebounced(text: string): string {
  const [debounced, setDebounced] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setDebounced(text), DEBOUNCE_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return debounced;
}

function stackNameError(name: string, taken: ReadonlySet<string>): string {
  if (name === '') return 'Enter a stack name.';
  if (!/^[a-zA-Z0-9][a-zA-Z0-9_-]*$/.test(name)) {
    return 'A stack name can only contain letters, digits, “-” and “_”.';
  }
  return taken.has(name) ? `A stack named ${name} already exists. Edit that stack instead.` : '';
}

function tryPlan(
  subject: Readonly<{ stack: string; service: string }>,
  original: Original | undefined,
  text: string,
): Readonly<{ plan: Plan | undefined; fault: string }> {
  if (original === undefined || text === '') return { plan: undefined, fault: '' };
  try {
    const stack = subject.service === '' ? subject.stack : '';
    return { plan: planText({ ...subject, stack }, original, text), fault: '' };
  } catch (error) {
    return { plan: undefined, fault: messageOf(error) };
  }
}

const VERBS = {
  'create-network': { will: 'Create network', now: 'Creating network' },
  'create-secret': { will: 'Create secret', now: 'Creating secret' },
  'create-config': { will: 'Create config', now: 'Creating config' },
  'create-volume': { will: 'Create volume', now: 'Creating volume' },
  'expand-volume': { will: 'Expand volume', now: 'Expanding volume' },
  create: { will: 'Create', now: 'Creating' },
  update: { will: 'Update', now: 'Updating' },
  remove: { will: 'Remove', now: 'Removing' },
} as const;

export function Steps({ plan, doing }: Readonly<{ plan: Plan; doing: Step | undefined }>) {
  return h(
    'ul',
    { class: 'steps' },
    plan.steps.length === 0 && h('li', { class: 'quiet' }, 'No changes.'),
    plan.steps.map((step) =>
      h(
        'li',
        {
          key: `${step.kind}-${step.name}`,
          class: step === doing ? `${step.kind} doing` : step.kind,
        },
        h('strong', null, VERBS[step.kind].will),
        ` ${step.name}`,
        step.kind === 'update' &&
          h('small', null, step.replaces ? 'replaces its tasks' : 'its tasks keep running'),
      ),
    ),
    plan.notes.map((note) => h('li', { key: note.path, class: 'quiet' }, noteText(note))),
  );
}

/** A button that loads a local file. It accepts any line endings, byte order mark and code page. */
function FileButton({
  take,
  fail,
}: Readonly<{ take: (text: string) => void; fail: (problem: string) => void }>) {
  const input = useRef<HTMLInputElement>(null);
  const onChange = async () => {
    const file = input.current?.files?.[0];
    if (file === undefined) return;
    try {
      take(decodeText(new Uint8Array(await file.arrayBuffer())).text);
      fail('');
    } catch (error) {
      fail(`${file.name}: ${messageOf(error)}`);
    }
  };
  return [
    h('input', { ref: input, type: 'file', hidden: true, accept: '.yaml,.yml,.json', onChange }),
    h('button', { type: 'button', onClick: () => input.current?.click() }, 'Open a file…'),
  ];
}
