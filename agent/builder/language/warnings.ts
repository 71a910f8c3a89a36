import type { Warning } from '../plan-types.ts';
import { dockerfileError } from './source.ts';

/** Parsed lint settings, such as `skip=JSONArgsRecommended,StageNameCasing;error=true`. */
type CheckSettings = Readonly<{ skips: ReadonlySet<string>; isError: boolean }>;

/** Collects lint warnings for a Dockerfile under Docker's rule names. */
export class Warnings {
  readonly #settings: CheckSettings;
  readonly #found = new Map<string, Warning>();
  readonly #rules = new Set<string>();

  /** `check` is the value of the `check` directive. Throws `invalid-argument` for unknown settings. */
  constructor(check: string) {
    this.#settings = readSettings(check);
  }

  /**
   * Adds a warning unless its rule is skipped, either globally or by a `check=skip=...` comment above the instruction.
   */
  add(
    rule: string,
    text: string,
    { line, comments }: Readonly<{ line: number; comments: readonly string[] }>,
  ): void {
    const own = comments.find((comment) => /^check\s*=/.test(comment));
    const skips = own === undefined ? [] : [...skipsOf(own.slice(own.indexOf('=') + 1))];
    if ([...this.#settings.skips, ...skips].some((each) => each === rule || each === 'all')) return;
    const message = `${rule}: ${text} (line ${line})`;
    this.#found.set(message, { message, line, rule: { name: rule, text } });
    this.#rules.add(rule);
  }

  /** Throws if there are warnings and the Dockerfile sets `error=true`. */
  enforce(): void {
    if (this.#settings.isError && this.#rules.size > 0) {
      throw dockerfileError(`lint violation found for rules: ${[...this.#rules].join(', ')}`);
    }
  }

  /** Returns the warnings sorted by line. */
  all(): readonly Warning[] {
    return [...this.#found.values()].sort((a, b) => (a.line ?? 0) - (b.line ?? 0));
  }
}

function readSettings(check: string): CheckSettings {
  let isError = false;
  for (const option of check.split(';').filter((each) => each.trim() !== '')) {
    const [name = '', value = ''] = option.split('=').map((part) => part.trim());
    if (!['skip', 'error', 'experimental'].includes(name)) {
      throw dockerfileError(
        `failed to parse check options: invalid check option "${option.trim()}"`,
      );
    }
    if (name === 'error') isError = /^(1|t|true)$/i.test(value);
  }
  return { skips: skipsOf(check), isError };
}

function skipsOf(check: string): ReadonlySet<string> {
  const values = check.split(';').flatMap((option) => {
    const [name = '', value = ''] = option.split('=');
    return name.trim() === 'skip' ? value.split(',') : [];
  });
  return new Set(values.map((value) => value.trim()));
}
