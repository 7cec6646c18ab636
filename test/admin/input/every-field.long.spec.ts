// @starts-first
// In the long run, these tests run with every value, and also on Fastify.
import './every-field.e2e.spec';
