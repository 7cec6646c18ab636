import { randomUUID } from 'node:crypto';
import { Injectable } from '@nestjs/common';
import { DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { announced } from './announcement.channel';

@Injectable()
export class Announcements {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly operations: DeliveryOperations,
  ) {}

  async send(subject: string, text: string): Promise<string> {
    const announcementId = randomUUID();
    const { eventId } = await this.recorder.transaction(async (tx) => {
      await tx.query('INSERT INTO announcements VALUES ($1, $2, $3)', [announcementId, subject, text]);
      return this.recorder.record(tx, announced({ announcementId }));
    });
    return eventId;
  }

  async progress(eventId: string) {
    const { hasEnded, counts } = await this.operations.eventProgress(eventId, 'announcement');
    return { hasEnded, ...counts.announcement }; // pending, succeeded, skipped, failed, cancelled
  }

  async callOff(eventId: string, actor: string): Promise<void> {
    await this.operations.begin('cancel', { eventId, status: 'pending' }, { actor, startIn: 0 });
  }
}
