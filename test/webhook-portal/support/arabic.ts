import type { PortalTranslation } from 'nest-deliveries/webhook-portal';

/** A partial translation, so that pages mix both directions. */
export const arabic: PortalTranslation = {
  endpoints: 'نقاط النهاية',
  endpoint: 'نقطة النهاية',
  messages: 'الرسائل',
  events: 'الأحداث',
  search: 'بحث',
  addEndpoint: 'إضافة نقطة نهاية',
  endpointsText: 'يرسل {name} طلبًا موقّعًا إلى هذه العناوين عند وقوع حدث.',
  working: 'تعمل',
  failing: 'تفشل',
  failingUntil: 'تفشل منذ {since}. سيتم تعطيلها في {until} ما لم تُقبل رسالة.',
  answered: 'ردّت بالرمز {status}',
  attempts: 'المحاولات',
  sendTest: 'إرسال اختبار',
  edit: 'تعديل',
  save: 'حفظ',
  cancel: 'إلغاء',
  state: 'الحالة',
  acceptedState: 'مقبولة',
  waitingState: 'قيد الانتظار',
  failedState: 'فاشلة',
  successRate: 'نسبة النجاح',
  responseTime: 'زمن الاستجابة',
  timesIn: 'الأوقات حسب {zone}.',
  waitingCount: {
    one: 'رسالة واحدة قيد الانتظار.',
    two: 'رسالتان قيد الانتظار.',
    few: '{count} رسائل قيد الانتظار.',
    other: '{count} رسالة قيد الانتظار.',
  },
};
