import { parentPort, workerData } from 'node:worker_threads';
import { osvRecords } from '../../../../shared/scan/io/osv-file.ts';
import { scanned } from '../../../../shared/scan/scan.ts';
import type { ScanJob, ScanResult } from './image-scanner.ts';

/**
 * The worker thread of `image-scanner.ts`. A database has around 100,000 records, and reading them here does not block
 * the daemon.
 */
async function scan({ sbom, db, least }: ScanJob): Promise<void> {
  const { findings } = await scanned(sbom, osvRecords(db), least);
  const result: ScanResult = findings.map(
    ({ id, package: name, installed, severity, fixedIn }) => ({
      id,
      name,
      installed,
      severity,
      fixedIn,
    }),
  );
  parentPort?.postMessage(result);
}

// A rejection becomes the worker's `error` event.
void scan(workerData as ScanJob);
