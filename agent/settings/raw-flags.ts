/** Flag values as the command-line parser returns them, before validation. */
export type RawFlags = Readonly<Record<string, string | readonly string[] | boolean | undefined>>;
