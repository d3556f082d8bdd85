package lab;

import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.instrumentation.logback.appender.v1_0.OpenTelemetryAppender;
import org.flowable.http.common.impl.spring.reactive.SpringWebClientFlowableHttpClient;
import org.flowable.spring.SpringProcessEngineConfiguration;
import org.flowable.spring.boot.EngineConfigurationConfigurer;
import org.springframework.beans.factory.InitializingBean;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.web.reactive.function.client.WebClient;

/** Runs Flowable's process engine and REST API. */
@SpringBootApplication
public class Engine {
  public static void main(String[] args) {
    SpringApplication.run(Engine.class, args);
  }

  @Bean
  InitializingBean logAppender(OpenTelemetry openTelemetry) {
    return () -> OpenTelemetryAppender.install(openTelemetry);
  }

  /** Spring Boot instruments only the HTTP clients that come from its own builders. */
  @Bean
  EngineConfigurationConfigurer<SpringProcessEngineConfiguration> httpTaskClient(WebClient.Builder builder) {
    return engine -> engine.getHttpClientConfig().setHttpClient(new SpringWebClientFlowableHttpClient(builder));
  }
}
