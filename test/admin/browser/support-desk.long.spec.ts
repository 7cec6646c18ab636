// In the long run, these tests run among more messages.
import './support-desk.e2e.spec';
