FROM example.test/app:1 AS release
ARG EDITION
ENV EDITION=$EDITION
COPY file /built/from-context
RUN compile

FROM release
ENV EDITION=wrong-stage
