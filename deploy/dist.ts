import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packServerSource, SERVER_SOURCE_FILE } from '../cli/provision/io/server-source.ts';
import { bundlePrograms } from './bundle/bundle.ts';
import { writeOutput } from './output.ts';
import { stripSources } from './strip.ts';

/** Builds `programs` and the dashboard into `directory`. A package also needs the server's sources, which a checkout has. */
export async function buildDist(
  programs: readonly string[],
  directory: string,
  { withServerSource }: Readonly<{ withServerSource: boolean }>,
): Promise<void> {
  // The browser loads the dashboard's modules individually.
  stripSources(['shared', 'web'], directory);
  const root = fileURLToPath(new URL('..', import.meta.url));
  for (const program of programs) await bundlePrograms(root, program, directory);
  if (withServerSource) {
    writeOutput(join(directory, SERVER_SOURCE_FILE), await packServerSource(root));
  }
}
