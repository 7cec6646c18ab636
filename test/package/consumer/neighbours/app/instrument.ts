// Sentry's manual loads this file before all others.
if (process.env.NEIGHBOURS!.split(',').includes('@sentry/nestjs')) {
  require('@sentry/nestjs').init({ dsn: process.env.SENTRY_DSN, tracesSampleRate: 1 });
}
