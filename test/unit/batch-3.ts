import { declareBatch } from './batch.ts';

declareBatch(2, 4);
