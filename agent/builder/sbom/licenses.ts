/**
 * The most common SPDX license identifiers. Other licenses are recorded as extracted text, which is always valid SPDX.
 */
const SPDX_IDS = new Set(
  `0BSD AFL-2.1 AGPL-3.0-only AGPL-3.0-or-later Apache-1.1 Apache-2.0 Artistic-1.0-Perl Artistic-2.0 BSD-1-Clause BSD-2-Clause
  BSD-3-Clause BSD-4-Clause BSL-1.0 BlueOak-1.0.0 bzip2-1.0.6 CC-BY-3.0 CC-BY-4.0 CC0-1.0 CDDL-1.0 curl EPL-1.0 EPL-2.0 FTL
  GFDL-1.3-or-later GPL-1.0-or-later GPL-2.0-only GPL-2.0-or-later GPL-3.0-only GPL-3.0-or-later HPND ICU IJG ISC LGPL-2.0-only
  LGPL-2.0-or-later LGPL-2.1-only LGPL-2.1-or-later LGPL-3.0-only LGPL-3.0-or-later Libpng MIT MIT-0 MPL-1.1 MPL-2.0 NCSA OFL-1.1
  OLDAP-2.8 OpenSSL PHP-3.01 PostgreSQL PSF-2.0 Python-2.0 Ruby Sleepycat SMLNJ TCL Unicode-3.0 Unicode-DFS-2016 Unlicense Vim
  W3C WTFPL X11 Zlib ZPL-2.1`.split(/\s+/),
);
const MAX_CHARS = 1_000;

/** Converts license strings to SPDX. A string that is not an expression of known identifiers becomes a `LicenseRef`. */
export class Licenses {
  readonly #custom = new Map<string, string>();

  expression(text: string | undefined): string {
    if (text === undefined || text.trim() === '') return 'NOASSERTION';
    const words = text.trim().slice(0, MAX_CHARS);
    if (isExpression(words)) return words;
    const known = this.#custom.get(words) ?? `LicenseRef-${this.#custom.size + 1}`;
    this.#custom.set(words, known);
    return known;
  }

  /** Returns the original text of each `LicenseRef`. */
  extracted() {
    return [...this.#custom].map(([extractedText, licenseId]) => ({
      licenseId,
      extractedText,
      name: 'License as declared by the package',
    }));
  }
}

/** Reports whether the text consists of known identifiers joined by AND and OR, with balanced parentheses. */
function isExpression(text: string): boolean {
  let depth = 0;
  let wantsId = true;
  for (const [token] of text.matchAll(/[()]|[^\s()]+/g)) {
    if (token === '(' && wantsId) depth += 1;
    else if (token === ')' && !wantsId && depth > 0) depth -= 1;
    else if (wantsId && SPDX_IDS.has(token)) wantsId = false;
    else if (!wantsId && (token === 'AND' || token === 'OR')) wantsId = true;
    else return false;
  }
  return !wantsId && depth === 0;
}
