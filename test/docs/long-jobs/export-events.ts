import { deliveryEvent, gaveUp } from 'nest-deliveries';

export const exportAsked = deliveryEvent<{ exportId: string }>('export_asked', { subject: (event) => event.exportId });
export const exportEnded = deliveryEvent<{ exportId: string }>('export_ended', { subject: (event) => event.exportId });
export const exportFailed = gaveUp(exportAsked, 'export');
