/** The words of a command, and the shell operator at which it ends, if any. */
type SplitCommand = Readonly<{ words: readonly string[]; operator?: string }>;

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t' };

/**
 * Splits a command as `docker compose` does. Unlike in `docker stack deploy`, the command ends at an operator that is
 * not quoted, a backslash also escapes within double quotes, and a command substitution stays in one word. Returns
 * undefined if Compose would reject the text.
 */
export function splitCommand(text: string): SplitCommand | undefined {
  const words: string[] = [];
  let word: string | undefined;
  /** The character that ends the current quote or command substitution. */
  let closing = '';
  const finished = () => (word === undefined ? words : [...words, word]);
  const append = (letter: string) => {
    word = (word ?? '') + letter;
  };
  for (let at = 0; at < text.length; at++) {
    const letter = text.charAt(at);
    if (letter === '\\' && closing !== "'") {
      if (++at === text.length) return undefined;
      append(ESCAPES[text.charAt(at)] ?? text.charAt(at));
    } else if (closing !== '') {
      const isEnd = letter === closing;
      if (!isEnd || '`)'.includes(letter)) append(letter);
      if (isEnd) closing = '';
    } else if (' \t\r\n'.includes(letter)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (';&|<>'.includes(letter)) {
      // The 2 of `2>file` belongs to the operator.
      if (letter === '>' && /^\d/.test(word ?? '')) word = undefined;
      const isAtEnd = text.slice(at + 1).trim() === '';
      return { words: finished(), ...(!isAtEnd && { operator: letter }) };
    } else if (letter === '"' || letter === "'") {
      closing = letter;
      append('');
    } else if (letter === '`' || (letter === '(' && word?.endsWith('$'))) {
      closing = letter === '(' ? ')' : letter;
      append(letter);
    } else if ('()'.includes(letter)) return undefined;
    else append(letter);
  }
  return closing === '' ? { words: finished() } : undefined;
}
