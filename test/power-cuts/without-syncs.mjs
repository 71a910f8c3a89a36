// Preloaded into shoald and the manager for the control run: turns their syncs into no-ops. containerd still syncs.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const handle = await fs.promises.open('/dev/null');
const prototype = Object.getPrototypeOf(handle);
await handle.close();
prototype.sync = prototype.datasync = async () => undefined;
fs.fsyncSync = fs.fdatasyncSync = () => undefined;
fs.fsync = fs.fdatasync = (_fd, done) => process.nextTick(done, null);
syncBuiltinESMExports();
