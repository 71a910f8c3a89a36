import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { sameValue } from '../../shared/model/equal.ts';
import { type Source, sourceWith, textOf } from '../../shared/project/edit/source.ts';
import { classOf } from '../../shared/project/plan/findings.ts';
import { identityOf } from '../../shared/project/plan/questions.ts';
import type { Step } from '../../shared/project/steps/steps.ts';
import { type EditSession, openService, openStack, type Preview } from '../io/edit-session.ts';
import { messageOf } from '../io/feeds.ts';
import { confirmLeaving, releaseDraft } from '../io/unsaved.ts';
import { Dialog } from './dialog.ts';
import { Difference } from './difference.ts';
import { DraftLock, useDraftLock } from './draft-lock.ts';
import { EditorFiles, FileButton, withText } from './editor-files.ts';
import { EditorVariables } from './editor-variables.ts';
import { Icon } from './icons.ts';
import { confirmWarnings, KeepData, Plan, Refusals, useConsent } from './plan.ts';
import { Steps, VERBS } from './steps.ts';

type Props = Readonly<{
  stack: string;
  service: string;
  /** The name of the signed-in user. */
  user: string;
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

/** The stack name in the preview, until the user has entered one. */
const UNNAMED = 'new-stack';
/** Delay between the last keystroke and the preview, which looks up images in their registries. */
const DEBOUNCE_MS = 400;

/** An editor for Compose files and their variables, with a preview. Nothing is applied until the user submits the form. */
export function Editor(props: Props) {
  const { stack, service, taken, close, showReleases } = props;
  const isNew = stack === '' && service === '';
  const [user] = useState(props.user);
  const [name, setName] = useState(stack);
  const [session, setSession] = useState<EditSession>();
  const [edited, setDraft] = useState<Source>();
  const [chosen, show] = useState<string>();
  const [problem, setProblem] = useState('');
  const [attempt, setAttempt] = useState(0);
  const [progress, setProgress] = useState<Step | 'checking'>();
  const [example] = useState(() => sourceWith(isNew ? EXAMPLE : ''));
  const base = session?.base ?? example;
  const draft = edited ?? base;
  const shown = chosen ?? draft.Roots[0] ?? '';
  const isLocked = useDraftLock(user, !sameValue(draft, base));
  const nameProblem = isNew && progress === undefined ? stackNameError(name, taken) : '';
  const target = nameProblem === '' ? name : UNNAMED;

  /** Reads the cluster again, and keeps the draft. */
  const reopen = async (from: EditSession) => {
    const next = await from.reopen(draft);
    setSession(next.session);
    setDraft(next.draft);
    setProblem(next.warning);
    return next;
  };
  useEffect(() => {
    if (isLocked) return;
    let isCurrent = true;
    const open = async () => {
      if (!isNew && session !== undefined) {
        // The user must not type while the draft is merged with newer files.
        setProgress('checking');
        await reopen(session).finally(() => setProgress(undefined));
        return;
      }
      const opened = await (service ? openService(service) : openStack(target, isNew));
      if (!isCurrent) return;
      setSession(opened);
      setProblem('');
    };
    if (isNew) setSession(undefined);
    const timer = setTimeout(
      () => open().catch((error: unknown) => setProblem(messageOf(error))),
      isNew ? DEBOUNCE_MS : 0,
    );
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [target, isLocked, attempt]);
  const [keepData, setKeepData] = useState(false);
  const { preview, isCurrent } = usePreview(session, draft, keepData);
  const canCopy = preview?.canCopy ?? false;
  const findings = preview?.changes?.findings ?? [];
  const consent = useConsent(findings, preview?.lifted);
  const canApply =
    nameProblem === '' &&
    !consent.isMissing &&
    isCurrent &&
    preview?.apply !== undefined &&
    progress === undefined;

  const submit = async (event: Event) => {
    event.preventDefault();
    if (!canApply || session === undefined || !confirmWarnings(findings)) return;
    setProgress('checking');
    try {
      const next = await reopen(session);
      if (next.isRecorded) {
        releaseDraft();
        return showReleases(name);
      }
      const fresh = await next.session.preview(next.draft, keepData);
      if (next.warning !== '' || fresh.apply === undefined || effectOf(fresh) !== effectOf(preview))
        throw new Error(
          `${next.warning || 'The cluster has changed in the meantime.'} Nothing was applied. Review the changes again.`,
        );
      const isRelease = await fresh.apply(setProgress, consent.allowed);
      releaseDraft();
      if (isRelease) showReleases(name);
      else close();
    } catch (error) {
      setProblem(messageOf(error));
      setProgress(undefined);
    }
  };
  if (isLocked) return h(DraftLock, { user });

  const isReadOnly = progress !== undefined || (!isNew && session === undefined);
  const leave = () => confirmLeaving() && close();
  const openFile = (text: string) => {
    const isSaved = textOf(draft, shown) === textOf(base, shown);
    if (isSaved || confirm(`Replace your changes to ${shown}?`))
      setDraft(withText(draft, shown, text));
  };
  const generate = () => {
    if (!confirmLeaving()) return;
    setSession(session?.generate?.());
    setDraft(undefined);
    show(undefined);
  };
  const offered = [draft.VariablesFile, ...(preview?.missingFiles ?? [])].filter(Boolean);
  const errors = [nameProblem, ...problem.split('\n'), ...(preview?.errors ?? [])].filter(Boolean);
  const activeStep = progress === 'checking' ? undefined : progress;
  const title = isNew ? 'Deploy a stack' : `Edit ${stack || service}`;
  return h(
    Dialog,
    { label: title, kind: 'editor', close, canClose: confirmLeaving },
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
            readOnly: isReadOnly,
            onInput: (event: Event) =>
              setName((event.currentTarget as HTMLInputElement).value.trim()),
          }),
        !isReadOnly && h(FileButton, { take: openFile, fail: setProblem }),
        h(
          'button',
          { type: 'button', class: 'close', 'aria-label': 'Close', onClick: leave },
          h(Icon, { name: 'close' }),
        ),
      ),
      h(EditorFiles, {
        draft,
        shown,
        offered: service ? undefined : offered,
        isReadOnly,
        show,
        change: setDraft,
        generate: session?.generate && generate,
      }),
      h(
        'div',
        { class: 'review' },
        session?.notices.map((text) => h('p', { key: text, class: 'hint' }, text)),
        service === '' &&
          h(EditorVariables, {
            draft,
            base: session?.base,
            storedNames: session?.storedNames?.() ?? [],
            isReadOnly,
            change: setDraft,
          }),
        h('h3', null, 'Changes'),
        [...new Set(errors)].map((each) =>
          h('p', { key: each, class: 'problem', role: 'alert' }, each),
        ),
        h(Refusals, { lifted: preview?.lifted }),
        h(Plan, {
          steps: preview?.changes?.steps,
          stack: name || undefined,
          files: service ? [] : filesOf(draft),
          findings,
          canCopy,
        }),
        preview?.changes && h(Steps, { plan: preview.changes, doing: activeStep }),
        !isNew &&
          Boolean(preview?.changes?.difference.length) &&
          h(Difference, { lines: preview?.changes?.difference ?? [] }),
      ),
      h(
        'footer',
        null,
        h(
          'span',
          { class: 'quiet checking', role: 'status' },
          !isCurrent && problem === '' && 'Checking…',
        ),
        h(
          'div',
          { class: 'choices' },
          h(KeepData, { findings, canCopy, isChecked: keepData, change: setKeepData }),
          consent.checkboxes,
        ),
        (problem !== '' || Boolean(preview?.errors.length)) &&
          h('button', { type: 'button', onClick: () => setAttempt(attempt + 1) }, 'Check again'),
        h('button', { type: 'button', onClick: leave }, 'Cancel'),
        h(
          'button',
          { type: 'submit', class: 'main', disabled: !canApply },
          activeStep
            ? `${VERBS[activeStep.kind].now} ${activeStep.name}…`
            : isNew
              ? 'Deploy'
              : 'Apply',
        ),
      ),
    ),
  );
}

/** Returns the most recent preview, and whether it belongs to the given arguments. */
function usePreview(session: EditSession | undefined, draft: Source, keepData: boolean) {
  const [last, setLast] =
    useState<
      Readonly<{ session: EditSession; draft: Source; keepData: boolean; preview: Preview }>
    >();
  useEffect(() => {
    if (session === undefined) return;
    let isCurrent = true;
    const run = async () => {
      const preview = await session
        .preview(draft, keepData)
        .catch((error: unknown) => ({ errors: [messageOf(error)], missingFiles: [] }));
      if (isCurrent) setLast({ session, draft, keepData, preview });
    };
    const timer = setTimeout(run, last?.session === session ? DEBOUNCE_MS : 0);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [session, draft, keepData]);
  return {
    preview: last?.preview,
    isCurrent: last?.draft === draft && last.session === session && last.keepData === keepData,
  };
}

/** Returns a string that is equal for two previews with the same changes. */
function effectOf({ changes, lifted }: Preview): string {
  const lines = changes?.difference.filter(({ kind }) => kind === 'added' || kind === 'removed');
  return JSON.stringify([
    lifted,
    changes?.steps.map(({ kind, name }) => [kind, name]),
    lines,
    changes?.summary,
    changes?.findings
      .filter((one) => classOf(one) !== 'ordinary' || one.code === 'data-carried')
      .map(identityOf),
  ]);
}

function filesOf({ Roots, Files, EnvFiles }: Source): string[] {
  return [...new Set([...Roots, ...Object.keys(Files), ...Object.keys(EnvFiles)])];
}

function stackNameError(name: string, taken: ReadonlySet<string>): string {
  if (name === '') return 'Enter a stack name.';
  if (!/^[a-zA-Z0-9][a-zA-Z0-9_-]*$/.test(name)) {
    return 'A stack name can only contain letters, digits, “-” and “_”.';
  }
  return taken.has(name) ? `A stack named ${name} already exists. Edit that stack instead.` : '';
}
