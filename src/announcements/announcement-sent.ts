import type { DeliveryEvent } from 'nest-deliveries';

/** An announcement was written to the inboxes of its recipients. */
export interface AnnouncementSent extends DeliveryEvent<'announcement_sent'> {
  readonly payload: { readonly announcementId: string };
}

export const announcementSent = (announcementId: string, actor: string): AnnouncementSent => ({
  type: 'announcement_sent',
  payload: { announcementId },
  actor,
});

export const isAnnouncementSent = (event: DeliveryEvent): event is AnnouncementSent =>
  event.type === 'announcement_sent';
