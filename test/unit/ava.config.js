import { availableParallelism } from 'node:os';
import base from '../../ava.config.js';

export default { ...base, concurrency: availableParallelism(), files: ['test/unit/batch-*.ts'] };
