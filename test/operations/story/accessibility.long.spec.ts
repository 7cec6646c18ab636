// In the long run, these tests run in all looks, with screenshots.
import './accessibility.e2e.spec';
