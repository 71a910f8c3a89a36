import { declareBatch } from './batch.ts';

declareBatch(3, 4);
