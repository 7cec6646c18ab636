// Several tests, mostly in docs, operations/situation and monitoring/incidents, still import the receiver from here.
export * from '../../support/receiver';
