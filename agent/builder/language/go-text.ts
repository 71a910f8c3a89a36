// Formats values the way Go prints them. Docker's image history uses this format, and users and tools search for it.

/** Formats a list as `["nginx" "-g"]`. */
export const quotedList = (words: readonly string[]) =>
  `[${words.map((word) => JSON.stringify(word)).join(' ')}]`;

/** Formats a list as `[/data /logs]`. */
export const plainList = (words: readonly string[]) => `[${words.join(' ')}]`;
