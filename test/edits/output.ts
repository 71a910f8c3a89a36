// Reads a command's output as a user would, without any knowledge of the plan's code.

/** Matches the first line that reports a change. */
const PROGRESS = /^(Creating|Updating|Removing|Expanding|Rolling back|Deployed) | scaled to \d+$/;
export const ALLOW = '--allow-destructive';
export const OVERWRITE = '--overwrite-file=.';
const ALERT = /^(Destructive|Warning): /;

/** The lines that a command printed before its first change. */
export class Announcement {
  readonly #lines: readonly string[];
  readonly #stack: string;

  constructor(output: string, stack: string) {
    const lines = output.split('\n');
    const end = lines.findIndex((line) => PROGRESS.test(line));
    this.#lines = end < 0 ? lines : lines.slice(0, end);
    this.#stack = stack;
  }

  /** Reports whether one line has all the names. A list stands for any one of its names. */
  names(...names: readonly (string | readonly string[])[]): boolean {
    return this.#linesWith(names).length > 0;
  }

  /** Like `names`, but the line must be marked as surprising or destructive. */
  warns(...names: readonly (string | readonly string[])[]): boolean {
    return this.#linesWith(names).some((line) => ALERT.test(line));
  }

  /** Like `names`, but the line must be marked as destructive. */
  callsDestructive(...names: readonly (string | readonly string[])[]): boolean {
    return this.#linesWith(names).some((line) => line.startsWith('Destructive: '));
  }

  #linesWith(names: readonly (string | readonly string[])[]): readonly string[] {
    const has = (line: string, name: string) =>
      new RegExp(`(?<![\\w-])(${this.#stack}_)?${name.replace(/[.{}]/g, '\\$&')}(?![\\w-])`).test(
        line,
      );
    return this.#lines.filter((line) =>
      names.every((choices) => [choices].flat().some((name) => has(line, name))),
    );
  }
}

export type Remedies = Readonly<{
  /** The flags to add to the refused command. */
  flags: readonly string[];
  /** The flags to remove from that command. */
  dropped: readonly string[];
  /** The arguments of `shoal scale` that start the services whose data is saved. */
  starts: readonly string[];
  /** The arguments of the `shoal cp` commands that save data first. */
  copies: readonly (readonly string[])[];
  /** The secrets whose files need their current value. */
  secrets: readonly string[];
  /** The present and the suggested name of each network that cannot be changed. */
  networks: readonly (readonly string[])[];
}>;

/**
 * Returns the first remedy of each line of a refusal that the test can perform. With `insists`, or if no remedy avoids a
 * loss, the user takes the line that allows the destructive changes instead.
 */
export function remediesIn(output: string, insists: boolean): Remedies {
  const lines = output
    .slice(output.lastIndexOf('\nshoal: ') + 1)
    .split('\n')
    .filter((line) => !line.startsWith('With --keep-data: '))
    // In a conflict, the user wants the project's files.
    .map((line) => (line.includes(' --overwrite-file ') ? ` ${OVERWRITE}` : line));
  const isAboutLoss = (line: string) => line.startsWith('To keep the ');
  const isOverride = (line: string) => line.startsWith('To apply ');
  const hasNoRemedy = (line: string) => isAboutLoss(line) && !/ --|secret/.test(line);
  const chosen = lines.filter((line) =>
    insists ? !isAboutLoss(line) : !isOverride(line) || lines.some(hasNoRemedy),
  );
  const firstOf = (pattern: RegExp) => chosen.flatMap((line) => pattern.exec(line)?.[1] ?? []);
  const flagsIn = (line: string) =>
    (isAboutLoss(line) ? (/( --[a-z-]+)+/.exec(line)?.[0] ?? '') : line).match(
      /(?<= )--[a-z-]+(=\S+)?/g,
    );
  const dropped = firstOf(/instead of (--[a-z-]+)/);
  return {
    flags: [...new Set(chosen.flatMap((line) => flagsIn(line) ?? []))].filter(
      (flag) => !dropped.includes(flag),
    ),
    dropped,
    starts: [...new Set(firstOf(/"shoal scale ([^"]+)"/))],
    copies: firstOf(/(?<! --.*)"shoal (cp [^"]+)"/).map((one) => one.split(' ')),
    secrets: firstOf(/^To keep the new value of secret ([\w-]+)/),
    networks: [...output.matchAll(/existing network ([\w-]+): .*? give it "name: ([\w-]+)"/g)].map(
      (match) => match.slice(1),
    ),
  };
}

/** Returns the binds to whose volumes a command copies the data of another mount. */
export function carriedBinds(output: string): readonly string[] {
  return output
    .split('\n')
    .flatMap((line) => /^Copy the data .* to volume \S*?(dir\d+)/.exec(line)?.[1] ?? []);
}

/** Reports whether a file was not applied in a bind to which the command has copied other data. */
export function hasCopiedConflict(output: string): boolean {
  return carriedBinds(output).some((bind) =>
    new RegExp(`file \\./${bind}/\\S+ was not applied`).test(output),
  );
}
