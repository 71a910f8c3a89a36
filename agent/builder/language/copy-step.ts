import { parseGitUrl } from '../context/git-url.ts';
import type { CopySource, CopyStep, FilesFrom } from '../plan-types.ts';
import { fileName, heredocText } from './heredocs.ts';
import type { InstructionOf } from './instructions.ts';
import { copyTarget, insideRoot } from './paths.ts';
import { dockerfileError } from './source.ts';

/** Functions that expand variables. */
export type Expanders = Readonly<{
  word: (text: string) => string;
  /** Expands the body of a heredoc, where quotes are preserved. */
  content: (text: string) => string;
}>;

/** Returns the step for a COPY or ADD instruction and the text of its history entry. */
export function copyStep(
  instruction: InstructionOf<'copy'>,
  from: FilesFrom,
  workingDir: string,
  filled: Expanders,
): { work: CopyStep; createdBy: string } {
  const { isAdd, flags, keepParents, texts } = instruction;
  const names = instruction.sources.map(filled.word);
  const target = filled.word(instruction.target);
  const owner = filled.word(flags.owner);
  const mode = checkedMode(filled.word(flags.mode));
  const checksum = filled.word(instruction.checksum);
  if (checksum !== '') checkChecksum(names);
  const sources = [
    ...names.map((name) => sourceOf(name, { ...instruction, checksum }, from)),
    ...texts.map((heredoc): CopySource => {
      const content = heredocText(heredoc);
      const name = fileName(heredoc);
      return { kind: 'text', name, content: heredoc.isLiteral ? content : filled.content(content) };
    }),
  ];
  const path = copyTarget(workingDir, target);
  const words = [
    isAdd ? 'ADD' : 'COPY',
    ...(keepParents ? ['--parents'] : []),
    ...(owner === '' ? [] : [`--chown=${owner}`]),
    ...(mode === '' ? [] : [`--chmod=${mode}`]),
    ...names,
    ...texts.map(({ name }) => `<<${name}`),
    target,
  ];
  return {
    work: {
      kind: 'copy',
      sources,
      // With multiple sources the destination must be a directory, even if it does not exist yet.
      target: sources.length > 1 && !path.endsWith('/') ? `${path}/` : path,
      owner,
      mode,
      isLinked: flags.isLinked,
      keepParents,
      exclude: flags.exclude,
    },
    createdBy: words.join(' '),
  };
}

function sourceOf(name: string, instruction: InstructionOf<'copy'>, from: FilesFrom): CopySource {
  const { isAdd, checksum, unpack, keepGitDir = false, keepParents } = instruction;
  if (isGit(name)) {
    if (!isAdd) throw dockerfileError("source can't be a git ref for COPY");
    return { kind: 'git', url: name, keepGitDir, checksum };
  }
  if (isUrl(name)) {
    if (!isAdd) throw dockerfileError("source can't be a URL for COPY");
    return { kind: 'url', url: name, checksum, unpack: unpack === true };
  }
  // With `--parents`, `a/./b/c` is copied as `b/c`.
  const pivot = keepParents ? name.indexOf('/./') : -1;
  return {
    kind: 'files',
    from,
    pattern: insideRoot(name),
    unpack: unpack ?? isAdd,
    ...(pivot > 0 ? { parentsBelow: insideRoot(name.slice(0, pivot)) } : {}),
  };
}

const isUrl = (name: string) => /^https?:\/\//i.test(name);

/** ADD treats `github.com/owner/name` as a path, although `docker build` treats it as a repository. */
const isGit = (name: string) => !name.startsWith('github.com/') && parseGitUrl(name) !== undefined;

function checkChecksum(names: readonly string[]): void {
  const [name = ''] = names;
  if (names.length !== 1) throw dockerfileError("checksum can't be specified for multiple sources");
  if (!isUrl(name) && !isGit(name))
    throw dockerfileError('checksum requires HTTP(S) or Git sources');
}

const OCTAL = /^0*[0-7]{1,4}$/;
const SYMBOLIC = /^[ugoa]*([-+=]([rwxXst]*|[ugo]))+(,[ugoa]*([-+=]([rwxXst]*|[ugo]))+)*$/;

function checkedMode(mode: string): string {
  const isKnown = OCTAL.test(mode) || (mode.length <= 100 && SYMBOLIC.test(mode));
  if (mode === '' || isKnown) return mode;
  throw dockerfileError(
    `invalid chmod parameter: '${mode}'. it should be octal string and between 0 and 07777`,
  );
}
