// A new tab downloads hundreds of modules, which costs the browser more than most tests do. Tests that only need a new tab get
// the same code in one file.
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { pageFile } from '../../shared/dashboard/io/page-files.ts';

const MAIN = 'web/main.js';

export type BundledPage = Readonly<{
  /** Replaces `pageFile`. The libraries, the styles and the Content Security Policy are unchanged. */
  readFile: typeof pageFile;
  /** The paths of the modules in the bundle, as a browser would request them. */
  modules: readonly string[];
}>;

export async function bundlePage(): Promise<BundledPage> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: fileURLToPath(new URL('../../', import.meta.url)),
    entryPoints: ['web/main.ts'],
    bundle: true,
    format: 'esm',
    // The page's import map resolves the libraries, and a browser evaluates every import.
    packages: 'external',
    treeShaking: false,
    metafile: true,
    write: false,
  });
  return {
    modules: Object.keys(metafile.inputs).map((path) => path.replace(/ts$/, 'js')),
    async readFile(name, others) {
      const file = await pageFile(name, others);
      if (file === undefined) return undefined;
      if (name === MAIN) return { ...file, text: outputFiles[0]?.text ?? '' };
      return { ...file, text: file.text.replaceAll(/<link rel="modulepreload"[^>]*>/g, '') };
    },
  };
}
